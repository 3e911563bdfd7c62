package sim

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/mutant/mutanttest"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// inMemory is the configuration of a seed whose nodes keep nothing on disk, and end often.
func inMemory(seed uint64) Config {
	cfg := Random(seed)
	cfg.Memory = true
	if cfg.Shape.Replicas < 3 {
		cfg.Shape.Nodes, cfg.Shape.Replicas = 3, 3
	}
	cfg.Faults.Crash = time.Second
	if seed%2 == 0 {
		cfg.Faults.Handover = time.Second
	}
	return cfg
}

// TestMemory: nodes that keep nothing on disk lose no answered write, as long as a majority
// of each shard's voters keeps running.
func TestMemory(t *testing.T) {
	suite.SkipIfQuick(t)
	seeds := suite.Size[uint64](5, 40)
	ends := 0
	for seed := range seeds {
		r := run(t, inMemory(seed))
		ends += int(r.Faults[FaultCrash]) + int(r.Faults[FaultHandover])
		if r.Err != nil {
			t.Errorf("seed %d: %s", seed, printable(r.Err.Error()))
		}
	}
	if ends < int(seeds) {
		t.Errorf("only %d processes ended in %d runs", ends, seeds)
	}
}

// TestMemoryIsLost proves that the seeds of TestMemory can fail: a node that comes back
// without its log and votes as before loses writes.
func TestMemoryIsLost(t *testing.T) {
	suite.SkipUnlessLong(t)
	if !mutanttest.Planted(t) {
		return
	}
	for seed := range uint64(huntSeeds) {
		cfg := inMemory(seed)
		cfg.Mutant = mutant.RejoinAsVoter
		if r := run(t, cfg); r.Err != nil {
			t.Logf("caught by seed %d: %.300v", seed, r.Err)
			return
		}
	}
	t.Errorf("survived %d seeds", huntSeeds)
}
