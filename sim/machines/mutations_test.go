package machines

import (
	"flag"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/testing/mutant"
)

var mutationsFlag = flag.Bool("mutations", false, "compile each deliberate bug, and hunt it")

// mutations are deliberate bugs in package lifecycle, with the failure that each must cause.
var mutations = map[string]struct{ file, old, new, want string }{
	"fork-goes-on": {
		"fork.go", "if !s.isPeer(r) && !replaced", "if false && !replaced", "acknowledged writes",
	},
	"earlier-side-stops": {
		"fork.go", "r.Founding.Time < s.Founding.Time", "r.Founding.Time > s.Founding.Time",
		"has data, and stops",
	},
	"fork-is-not-passed-on": {"fork.go", "m.fork = g.Fork", "", "has not heard"},
	"twin-is-home": {
		"fork.go", "return isFounder && !mayMove", "return false && isFounder && !mayMove",
		"are of two clusters",
	},
	"any-founding-is-admitted": {
		"state.go", "case !s.accepts(h, founding):", "case !founding.Exists():",
		"are of two clusters",
	},
	"removed-member-returns": {
		"join.go", "case len(m.cfg.Join) > 0 && home != nil:", "case home != nil:", " lists ",
	},
	"longest-log-wins": {
		"etcd.go", "cmp.Compare(p.Term, other.Term), ", "", "etcd has committed",
	},
	"empty-node-turns-disk-away": {
		"directory.go", "len(shards) == 0", "len(shards) < 0", "has data, and stops",
	},
}

// TestMutations checks that the source has the text of each bug. With -mutations, which
// tools/mutants gives, the seeds must find each.
func TestMutations(t *testing.T) {
	for name, m := range mutations {
		patch := mutant.Patch{File: "internal/core/lifecycle/" + m.file, Old: m.old, New: m.new}
		if _, err := patch.Apply("../..", nil); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if *mutationsFlag && !strings.Contains(hunt(t, patch), m.want) {
			t.Errorf("%s: no seed fails with %q", name, m.want)
		}
	}
}

// hunt returns the output of the seeds with a bug.
func hunt(t *testing.T, patch mutant.Patch) string {
	binary := filepath.Join(t.TempDir(), "machines.test")
	if err := mutant.Build([]mutant.Patch{patch}, "test", "-c", "-o", binary, "."); err != nil {
		t.Fatal(err)
	}
	out, _ := exec.CommandContext(t.Context(), binary, "-test.run=Seeds", "-seeds=100").Output()
	return string(out)
}
