package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/node/datadir"
)

func TestOnlyANewFollowerNeedsOneShard(t *testing.T) {
	c := Default()
	c.Name, c.Dir, c.Follow, c.InitialShards = "n1", t.TempDir(), []string{"127.0.0.1:1"}, 2
	if _, err := c.Resolve(); !strings.Contains(fmt.Sprint(err), "one shard") {
		t.Errorf("with an empty directory: %v", err)
	}
	if err := os.WriteFile(filepath.Join(c.Dir, datadir.DescriptionFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Resolve(); err != nil {
		t.Errorf("with the directory of an old primary: %v", err)
	}
}
