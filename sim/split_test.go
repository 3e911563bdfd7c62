package sim

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestSplit: shards are split while clients work and nodes fail. Half of the clusters
// begin with one shard, whose log assigns the revisions until the first split.
func TestSplit(t *testing.T) {
	seeds := suite.Size[uint64](4, 60)
	splits := 0
	for seed := range seeds {
		cfg := Random(seed)
		if seed%2 == 0 {
			cfg.Shape.Shards = 1
		}
		cfg.Faults.Remap, cfg.Faults.Split = 0, time.Second
		r := run(t, cfg)
		splits += r.Splits
		if r.Err != nil {
			t.Errorf("seed %d: %s", seed, printable(r.Err.Error()))
		}
	}
	t.Logf("%d splits", splits)
	if splits < int(seeds) {
		t.Errorf("only %d splits", splits)
	}
}
