package sim

import (
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// measured returns the status of some replicas, with their sizes and loads.
func (n *node) measured(replicas *worker.Replicas) []kv.ShardStatus {
	shards := replicas.Status()
	var traffic map[kv.ShardID]kv.Traffic
	if busy := n.c.cfg.Sizes.Busy; busy > 0 {
		traffic = replicas.MeasureTraffic(n.now(), busy)
	}
	for i := range shards {
		n.measure(&shards[i])
		shards[i].Traffic = traffic[shards[i].ID]
	}
	return shards
}

// measure fills in the size of a shard, as a real node does (node/sizes.go), and its
// middle key even if it is small.
func (n *node) measure(s *kv.ShardStatus) {
	keys := kv.Range{Start: s.Start, End: s.End}
	if n.c.cfg.Sizes.Split == 0 || s.ID == kv.SystemShard || s.Applied == 0 {
		return
	}
	var err error
	e := mvcc.EngineOf(s.ID, n.engine)
	if s.Bytes, err = mvcc.Bytes(e, keys); err == nil {
		s.Middle, err = mvcc.Middle(e, keys)
	}
	if err != nil {
		n.c.failf("%v: measure %v: %v", n.id, s.ID, err)
	}
}

// splitGrown requests the split of a large or busy shard, and checks that it is due.
func (n *node) splitGrown(m, next *placement.Map, grown *placement.Growth) {
	c := n.c
	if m.Version() == c.shards.Version() {
		n.checkGrown(m, grown)
	}
	c.probe.struck(FaultGrowth)
	c.trace.sayf("%v has %v split at %q, which has %d bytes or the load %d", n.id, grown.Shard,
		grown.At, grown.Bytes, grown.Load)
	c.root.saved.noteShard(next.Shard(grown.Shard).Split.Child)
	n.ask(next)
}

// checkGrown checks that a shard may be split: no other shard is changing. Unless it is
// busy, it must be large, and each part must have a fair share of it.
func (n *node) checkGrown(m *placement.Map, grown *placement.Growth) {
	c := n.c
	for _, s := range append([]placement.Shard{m.System}, m.Shards...) {
		leader := n.reachedLeader(s.ID)
		if leader == nil {
			continue // the planner heard from an earlier leader
		}
		if s.Split != nil || !c.mapChanges.isPlaced(leader.Descriptor(), s) ||
			len(leader.Status().Replicas) != len(s.Nodes) {
			c.failf("%v is split while %v changes: %v, %v", grown.Shard, s.ID, m,
				leader.Descriptor())
		}
		if s.ID != grown.Shard || grown.Load > 0 {
			continue
		}
		below, above := s.Range, s.Range
		below.End, above.Start = grown.At, grown.At
		e := c.nodes[leader.Leader()].engine
		parts := []int64{c.bytes(e, below), c.bytes(e, above)}
		sum := parts[0] + parts[1]
		if sum < c.cfg.Sizes.Split || slices.Min(parts) < sum/4 {
			c.failf("%v is split into parts of %d bytes, and the limit is %d", s.ID, parts,
				c.cfg.Sizes.Split)
		}
	}
}

// reachedLeader returns the leader of a shard, nil if this node does not reach it.
func (n *node) reachedLeader(shard kv.ShardID) *replica.Replica {
	leader := n.c.leader(shard)
	if leader == nil {
		return nil
	}
	if at := n.c.nodes[leader.Leader()]; !n.reaches(at) || at.pausedUntil > n.c.now {
		return nil
	}
	return leader
}

// bytes returns the size of all stored versions of some keys.
func (c *cluster) bytes(e engine.Reader, keys kv.Range) int64 {
	span, sum := keyspace.VersionSpan(keys), int64(0)
	it, err := e.NewIter(span.Start, span.End)
	if err != nil {
		c.failf("%v: %v", keys, err)
	}
	for ok := it.First(); ok; ok = it.Next() {
		sum += int64(len(it.Key()) + len(it.Value()))
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		c.failf("%v: %v", keys, err)
	}
	return sum
}
