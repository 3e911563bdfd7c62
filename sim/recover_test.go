package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

var recoveriesFlag = flag.Uint64("recoveries", 0, "seeds of TestRecovery and TestRevert")

// TestRecovery runs seeds that lose nodes for good, and recover.
func TestRecovery(t *testing.T) {
	n, ways := cmp.Or(*recoveriesFlag, suite.Size[uint64](5, 60)), map[Way]int{}
	for seed := *firstFlag; seed < *firstFlag+n; seed++ {
		cfg := Random(seed)
		cfg.mayAddTenants()
		cfg.Recover = true
		r := run(t, cfg)
		for _, way := range r.Recoveries {
			ways[way]++
		}
		if r.Err != nil {
			t.Errorf("seed %d %q: %s\nreplay it with: %s", seed, r.Recoveries,
				printable(r.Err.Error()), runSpec{Seed: seed, Edits: "recover=true"}.command())
		}
	}
	t.Logf("%d seeds: %v", n, ways)
	if n >= 30 && (ways[WayPlan] == 0 || ways[WayAlone] == 0) {
		t.Errorf("not both kinds of recovery were tried: %v", ways)
	}
}

// TestRevert runs seeds that revert all machines to snapshots of different moments.
func TestRevert(t *testing.T) {
	n, refused := cmp.Or(*recoveriesFlag, suite.Size[uint64](3, 12)), uint64(0)
	for seed := *firstFlag; seed < *firstFlag+n; seed++ {
		cfg := Random(seed)
		cfg.Revert = true
		r := run(t, cfg)
		if refused += uint64(len(r.Recoveries)); r.Err != nil {
			t.Errorf("seed %d: %s\nreplay it with: %s", seed, printable(r.Err.Error()),
				runSpec{Seed: seed, Edits: "revert=true"}.command())
		}
	}
	t.Logf("%d seeds: %d refused", n, refused)
	if n >= 12 && (refused == 0 || refused == n) {
		t.Errorf("%d of %d clusters have refused", refused, n)
	}
}
