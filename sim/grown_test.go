package sim

import (
	"testing"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestGrowth: shards that grow are split while clients work and nodes fail, until no
// change is left to make.
func TestGrowth(t *testing.T) {
	suite.SkipIfQuick(t)
	seeds := suite.Size[uint64](4, 60)
	splits := 0
	for seed := range seeds {
		cfg := Random(seed)
		if seed%2 == 0 {
			cfg.Shape.Shards = 1
		}
		cfg.Faults.Remap, cfg.Sizes.Split = 0, 300<<(seed%5)
		r := run(t, cfg)
		splits += int(r.Faults[FaultGrowth])
		if r.Err != nil {
			t.Errorf("seed %d: %s", seed, printable(r.Err.Error()))
		}
	}
	t.Logf("%d splits", splits)
	if splits < int(seeds) {
		t.Errorf("only %d splits", splits)
	}
}
