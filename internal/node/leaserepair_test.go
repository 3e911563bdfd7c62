package node

import (
	"maps"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// repairStage plays the cluster for a LeaseRepair. Its only lease is alive, and is -1: the last
// that a shard can have.
type repairStage struct {
	shards placement.Map
	// knows has the shards that know the lease, attached those that the system shard was told of.
	knows, attached map[kv.ShardID]bool
	// before runs before a shard answers.
	before func(kv.ShardID) error
}

// newRepairStage returns one with the shards 1 and 2, which meet at "m".
func newRepairStage() *repairStage {
	s := &repairStage{
		knows: map[kv.ShardID]bool{}, attached: map[kv.ShardID]bool{},
		before: func(kv.ShardID) error { return nil },
	}
	s.cut("m", 2, 1)
	return s
}

// cut makes the next map, with shard 1 up to a key, and another from there on.
func (s *repairStage) cut(at string, second kv.ShardID, epoch uint64) {
	s.shards = placement.Map{System: placement.Shard{Epoch: epoch}, Shards: []placement.Shard{
		{ID: 1, Epoch: epoch, Range: kv.Range{End: []byte(at)}},
		{ID: second, Epoch: epoch, Range: kv.Range{Start: []byte(at)}},
	}}
}

func (s *repairStage) ask(req worker.Request) (worker.Reply, error) {
	if req.Map != nil {
		return worker.Reply{Map: new(s.shards)}, nil
	}
	if err := s.before(req.LeaseShard); err != nil {
		return worker.Reply{}, err
	}
	resp, q := &wire.LeaseResponse{}, req.Lease
	switch {
	case q.Op == wire.LeaseAttach:
		resp.GrantID, s.attached[q.Shard] = 5, true
	case s.knows[req.LeaseShard]:
		resp.Lease.ID, resp.GrantID = -1, 5
	}
	return worker.Reply{Lease: resp}, nil
}

func (s *repairStage) wantAttached(t *testing.T, want ...kv.ShardID) {
	t.Helper()
	if got := slices.Sorted(maps.Keys(s.attached)); !slices.Equal(got, want) {
		t.Errorf("the lease has the shards %v, want %v", got, want)
	}
}

// A shard that is repaired gets a lease by a merge, and is split where it ended before.
func TestLeaseRepairReturnsToAShard(t *testing.T) {
	s := newRepairStage()
	s.knows[2] = true
	s.before = func(shard kv.ShardID) error {
		if shard != 2 {
			return nil
		}
		s.cut("m", 3, 3)
		s.knows = map[kv.ShardID]bool{1: true, 3: true}
		return (&wire.Response{Code: wire.CodeWrongShard}).Err()
	}
	r := LeaseRepair{Ask: s.ask}
	if err := r.Run(); err == nil {
		t.Fatal("shard 2 has refused, but the repair has ended")
	}
	if err := r.Run(); err != nil {
		t.Fatal(err)
	}
	s.wantAttached(t, 1, 3)
}

// A lease ends while the repair looks at it. Its ID stays free, since nothing adopts the lease.
func TestLeaseRepairLeavesAnEndedLease(t *testing.T) {
	s := newRepairStage()
	s.knows[1] = true
	r := LeaseRepair{Ask: func(req worker.Request) (worker.Reply, error) {
		if req.Lease == nil || req.Lease.Op != wire.LeaseAttach {
			return s.ask(req)
		}
		if req.Lease.GrantID != 0 {
			t.Error("the system shard has to adopt the lease")
		}
		clear(s.knows)
		return worker.Reply{}, kv.ErrLeaseNotFound
	}}
	if err := r.Run(); err != nil || r.Ended != 0 {
		t.Errorf("the repair has ended %d leases: %v", r.Ended, err)
	}
}
