package sim

import (
	"cmp"
	"flag"
	"testing"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

var recoveriesFlag = flag.Uint64("recoveries", 0, "seeds of TestRecovery, instead of the usual")

// TestRecovery runs seeds that lose nodes for good, and recover.
func TestRecovery(t *testing.T) {
	n, ways := cmp.Or(*recoveriesFlag, suite.Size[uint64](10, 60)), map[Way]int{}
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
