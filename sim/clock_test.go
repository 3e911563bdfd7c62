package sim

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// frozen is a seed's configuration in which machines are paused together with their
// clocks, and leaders are partitioned.
func frozen(seed uint64, mode replica.ReadMode) Config {
	cfg := Random(seed)
	cfg.Shape = Shape{Nodes: 3, Workers: 1, Shards: 2, Replicas: 3}
	cfg.Load = Load{Clients: 8, Length: 8 * time.Second, Think: 10 * time.Millisecond, Keys: 4}
	cfg.Faults = Faults{Freeze: 500 * time.Millisecond, Partition: 2 * time.Second}
	cfg.Drift, cfg.ReadMode, cfg.Sizes = 0, mode, ampleSizes()
	return cfg
}

// frozenSeeds bounds the seeds until a stale read shows.
const frozenSeeds = 60

// TestStoppedClocks pauses machines together with their clocks, while other clocks run
// on. Reads that ask a quorum, as they do by default, are never stale. Nor are the answers
// about leases, or the progress of watches.
func TestStoppedClocks(t *testing.T) {
	suite.SkipIfQuick(t)
	for seed := range suite.Size[uint64](4, frozenSeeds/3) {
		cfg := frozen(seed, replica.ReadQuorum)
		if seed%2 == 1 { // then nodes read ranges from their own copies
			cfg.Shape.Shards = 1
		}
		cfg.Load.Watchers, cfg.Load.LeaseHolders = 2, int(seed/2%2)*2
		if r := run(t, cfg); r.Err != nil {
			t.Errorf("seed %d: %v", seed, r.Err)
		}
	}
}

// TestLeasesNeedClocksThatRun does the same with lease reads. A paused leader trusts
// its lease while another already leads, as the documentation says. If no run showed a
// stale read, TestStoppedClocks would prove nothing.
func TestLeasesNeedClocksThatRun(t *testing.T) {
	suite.SkipUnlessLong(t)
	for seed := range uint64(frozenSeeds) {
		if r := run(t, frozen(seed, replica.ReadLease)); r.Err != nil {
			t.Logf("seed %d: %.300v", seed, r.Err)
			cfg := frozen(seed, replica.ReadLease)
			cfg.Faults.Freeze, cfg.Faults.Pause = 0, cfg.Faults.Freeze
			if r := run(t, cfg); r.Err != nil {
				t.Errorf("seed %d fails while clocks run: %v", seed, r.Err)
			}
			return
		}
	}
	t.Errorf("no old answer in %d seeds", frozenSeeds)
}
