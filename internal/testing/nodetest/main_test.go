// Package nodetest runs clusters of real processes on loopback, and kills, stops and
// restarts the processes under load. It holds tests only.
//
// The test binary is the program: started with processVariable in its environment, it
// runs the miruvor command. Processes end with the test that started them, since they
// end with their standard input.
package nodetest

import (
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/miruvor/miruvor/internal/cli"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// processVariable makes a process of the test binary run the miruvor command.
const processVariable = "NODETEST_PROCESS"

// commandVariable is the same for a command that ends by itself, and may read its input.
const commandVariable = "NODETEST_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(commandVariable) != "" {
		os.Exit(cli.Main())
	}
	keys := os.Getenv(loadVariable)
	if os.Getenv(processVariable) == "" && keys == "" {
		suite.Tune()
		os.Exit(m.Run())
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(3)
	}()
	if keys != "" {
		fmt.Println(loadDirectory(os.Getenv(dirVariable), keys))
		os.Exit(1)
	}
	os.Exit(cli.MainWith(failingDisk()))
}
