// Miruvor is a distributed, sharded, strictly serializable key-value store.
package main

import (
	"os"
	_ "time/tzdata" // TZ also works where the system has no zones, as in the image

	"github.com/miruvor/miruvor/internal/cli"
)

func main() { os.Exit(cli.Main()) }
