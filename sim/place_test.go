package sim

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestPlace: shards move between nodes while clients work and nodes fail.
func TestPlace(t *testing.T) {
	seeds := suite.Size[uint64](4, 40)
	moves := 0
	for seed := range seeds {
		cfg := Random(seed)
		if cfg.Shape.Nodes < 3 {
			cfg.Shape.Nodes = 3
		}
		cfg.Faults.MapChanges = MapChanges{Place: 500 * time.Millisecond, Split: cfg.Faults.Split}
		r := run(t, cfg)
		moves += int(r.Faults[FaultPlace])
		if r.Err != nil {
			t.Errorf("seed %d: %s", seed, printable(r.Err.Error()))
		}
	}
	if moves < int(seeds) {
		t.Errorf("only %d moves", moves)
	}
}
