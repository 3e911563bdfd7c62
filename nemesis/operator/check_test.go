package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/cli"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestMain is the miruvor command if it is called by that name. A node ends with its input.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "miruvor" {
		os.Exit(m.Run())
	}
	if os.Args[1] == "start" {
		go func() {
			_, _ = io.Copy(io.Discard, os.Stdin)
			os.Exit(3)
		}()
	}
	os.Exit(cli.Main())
}

// TestHarmIsFound runs procedures that do harm and don't say so, on real clusters.
func TestHarmIsFound(t *testing.T) {
	suite.SkipUnlessLong(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	o := &options{program: filepath.Join(t.TempDir(), "miruvor")}
	if err := os.Symlink(self, o.program); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name  string
		setup setup
		harm  func(*cluster)
		want  string
	}{
		{"a lost key", 0, func(c *cluster) {
			c.run("del %s", c.owners[0].ledger[0].key)
		}, `is "", want "default `},
		{"a key in another tenant", users | namedTenants, func(c *cluster) {
			c.run("import %s --from-tenant %s --tenant %s --overwrite",
				c.saved.file, c.owners[1].tenant, c.owners[2].tenant)
		}, "the keys of shop5, as shop5"},
		{"a reader of another tenant", users | prefixTenants, func(c *cluster) {
			c.run("user grant-role app root")
		}, `as "app": it reads /kube4/`},
		{"a mistake that succeeds", 0, func(c *cluster) {
			c.refuses("check %s", c.saved.file)
		}, "has not refused"},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			harm := step{procedure: &procedure{name: "harm", follow: test.harm}}
			_, err := o.runScript(script{test.setup, []step{harm}}, t.TempDir())
			if err == nil || !strings.HasPrefix(err.Error(), "step 1") ||
				!strings.Contains(err.Error(), test.want) {
				t.Errorf("got %v, want a failure of step 1 with %q", err, test.want)
			}
		})
	}
}
