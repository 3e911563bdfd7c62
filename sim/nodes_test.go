package sim

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestNodesChange: nodes join, leave, and are replaced while clients work and nodes fail.
func TestNodesChange(t *testing.T) {
	suite.SkipIfQuick(t)
	seeds := suite.Size[uint64](4, 40)
	joins, losses := 0, 0
	for seed := range seeds {
		cfg := Random(seed)
		if cfg.Shape.Nodes < 3 {
			cfg.Shape.Nodes, cfg.Shape.Replicas = 3, 3
		}
		cfg.Faults.Remap, cfg.Faults.Place = 0, 0
		cfg.Faults.Join, cfg.Faults.Lose = 700*time.Millisecond, time.Second
		r := run(t, cfg)
		joins += int(r.Faults[FaultJoin])
		losses += int(r.Faults[FaultLose])
		if r.Err != nil {
			t.Errorf("seed %d: %s", seed, printable(r.Err.Error()))
		}
	}
	if joins < int(seeds) || losses < int(seeds)/4 {
		t.Errorf("only %d joined or left, and %d were lost", joins, losses)
	}
}
