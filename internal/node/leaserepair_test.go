package node

import (
	"maps"
	"slices"
	"strings"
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
	// earlier has the shards whose leaders have an earlier version.
	earlier map[kv.ShardID]bool
	// before runs before a shard answers.
	before func(kv.ShardID) error
}

// newRepairStage returns one with the shards 1 and 2, which meet at "m".
func newRepairStage() *repairStage {
	s := &repairStage{
		knows: map[kv.ShardID]bool{}, attached: map[kv.ShardID]bool{},
		earlier: map[kv.ShardID]bool{}, before: func(kv.ShardID) error { return nil },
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
	switch earlier := s.earlier[req.LeaseShard]; {
	case q.Op == wire.LeaseAttach && earlier: // it keeps its lower GrantID
		resp.GrantID = q.GrantID - 1
	case q.Op == wire.LeaseAttach:
		resp.GrantID, s.attached[q.Shard] = q.GrantID, true
	case earlier: // it lists the keys of the lease
		resp.Lease = kv.Lease{ID: q.ID, Revision: kv.FirstRevision}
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

func TestLeaseRepairWaitsForEarlierVersions(t *testing.T) {
	for shard, meanwhile := range map[kv.ShardID][]kv.ShardID{kv.SystemShard: nil, 1: {2}} {
		s := newRepairStage()
		s.knows[1], s.knows[2], s.earlier[shard] = true, true, true
		r := LeaseRepair{Ask: s.ask}
		if err := r.Run(); err == nil || !strings.Contains(err.Error(), "earlier version") {
			t.Errorf("the leader of %v has an earlier version: %v", shard, err)
		}
		s.wantAttached(t, meanwhile...)
		clear(s.earlier)
		if err := r.Run(); err != nil {
			t.Fatal(err)
		}
		s.wantAttached(t, 1, 2)
	}
}
