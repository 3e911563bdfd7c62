package replica

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

func newLeaseStates(e engine.Engine, shard kv.ShardID) *leaseStates {
	cfg := Config{Shard: shard, Engine: e, Bounds: Bounds{Leases: LeaseBounds{StatesMax: 2}}}
	return &leaseStates{group: &group{cfg: cfg}}
}

// A batch may have more states than are cached, and a later entry of it reads an earlier one's.
func TestUncommittedLeaseStatesStayCached(t *testing.T) {
	e, active := memory.New(), keyspace.LeaseState{GrantID: 7}
	s, b := newLeaseStates(e, 1), e.NewBatch()
	expect := func(when string) {
		for id := kv.LeaseID(20); id > 0; id-- {
			if state, known := s.get(id); known != (id <= 10) || known && state != active {
				t.Errorf("%s: lease %d has %+v", when, id, state)
			}
		}
	}
	for id := kv.LeaseID(1); id <= 10; id++ {
		if err := s.set(b, id, active); err != nil {
			t.Fatal(err)
		}
	}
	expect("in the batch")
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	s.committed()
	if expect("in the engine"); len(s.cached) > 3 {
		t.Errorf("%d states are cached", len(s.cached))
	}
}
