package placement

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// Growth is a shard that is split because it has grown, or is busy. Either Bytes is its
// size or Load its load; about half of that is in the keys from At on.
type Growth struct {
	Shard       kv.ShardID
	Bytes, Load int64
	At          []byte
	// Latency is that of its calls, if it is split because they wait. Load is then its cost.
	Latency time.Duration
}

// Split returns the map that splits the largest shard if that has at least SplitBytes, or
// else the busiest if that has at least SplitLoad, or is saturated. The Growth is nil if there is
// none, or if the cluster is changing: there is one split at a time, and none while replicas move
// or a node is leaving. A shard waits while one of its nodes is down, has a disk that is getting
// full, or is the only one with a slow disk.
//
// The parts do not need another split soon: the measured middle never leaves nearly
// everything in one part.
func (p *Planner) Split(m *Map, r *Reports) (Map, *Growth) {
	if len(m.Shards) >= ShardsMax || !r.isAtRest(m) {
		return Map{}, nil
	}
	grown := cmp.Or(p.largest(m, r), p.busiest(m, r))
	if grown == nil {
		return Map{}, nil
	}
	next, err := m.PlanSplit(grown.At)
	if err != nil {
		return Map{}, nil
	}
	split := next.Shard(grown.Shard).Split
	if split.Grown = true; grown.Load > 0 {
		p.loads.noteSplit(split.Child)
	}
	if grown.Latency > 0 {
		next.System.Capacity = p.loads.capacity
		if len(m.Shards) == 1 {
			p.saturation.planFurther(grown, r)
		}
	}
	return next, grown
}

// largest returns the largest of the shards that should be split for their size.
func (p *Planner) largest(m *Map, r *Reports) (grown *Growth) {
	for i := range m.Shards {
		s := &m.Shards[i]
		st := r.leaders[s.ID]
		if p.SplitBytes > 0 && st.Bytes >= p.SplitBytes && p.canSplit(s, st.Middle, r) &&
			(grown == nil || st.Bytes > grown.Bytes) {
			grown = &Growth{Shard: s.ID, Bytes: st.Bytes, At: st.Middle}
		}
	}
	return grown
}

// busiest returns the busiest of the shards that should be split for their load.
//
// A split makes each request more expensive. It pays only if a node has time to lead one
// of the parts. The first split also ends revisions without gaps, so it needs more: a
// node that has no work at all for lack of a replica.
func (p *Planner) busiest(m *Map, r *Reports) (grown *Growth) {
	switch p.SplitLoad {
	case 0:
		return nil
	case BySaturation:
		return p.mostSaturated(m, r)
	}
	led := map[kv.NodeID]int64{}
	for s := range m.DataShards {
		led[s.Nodes[0]] += r.traffic[s.ID].Load()
	}
	for i := range m.Shards {
		s := &m.Shards[i]
		traffic := r.leaders[s.ID].Traffic
		load := traffic.Load()
		helps := func(n Node) bool {
			return n.State == NodeMember && r.answered[n.ID] != nil && led[n.ID] <= load/4 &&
				(m.Oracle() == kv.SystemShard || !slices.Contains(s.Nodes, n.ID))
		}
		if load >= p.SplitLoad && (grown == nil || load > grown.Load) &&
			p.loads.at >= p.loads.of(s).splitAfter &&
			p.canSplit(s, traffic.Middle, r) && slices.ContainsFunc(m.Nodes, helps) {
			grown = &Growth{Shard: s.ID, Load: load, At: traffic.Middle}
		}
	}
	return grown
}

// isAtRest reports whether the cluster has no alarm, no node is leaving, and all shards are on
// their assigned nodes. These need not be up: in a large cluster one is always down.
func (r *Reports) isAtRest(m *Map) bool {
	for _, n := range m.Nodes {
		st := r.answered[n.ID]
		if n.State == NodeLeaving || n.State != NodeGone && st != nil && len(st.Alarms) > 0 {
			return false
		}
	}
	placed := true
	m.all(func(s *Shard) { placed = placed && r.isPlaced(s) })
	return placed
}

// isWell reports whether a shard is settled on nodes that answer, and whose disks are not slow.
func (r *Reports) isWell(s *Shard) bool { return r.isSettled(s) && r.areFit(s.Nodes) }

func (r *Reports) areFit(nodes []kv.NodeID) bool {
	return !slices.ContainsFunc(nodes, func(id kv.NodeID) bool { return !r.isFit(id) })
}

// isDiskBound reports whether most of a shard's nodes have slow disks. Then its load is the likely
// cause, not a defect.
func (r *Reports) isDiskBound(s *Shard) bool {
	slow := 0
	for _, id := range s.Nodes {
		if r.found.Has(id, health.DiskSlow) {
			slow++
		}
	}
	return 2*slow > len(s.Nodes)
}

// canSplit reports whether a shard still has its measured range, and can be split at a
// key.
func (p *Planner) canSplit(s *Shard, at []byte, r *Reports) bool {
	st := r.leaders[s.ID]
	return bytes.Equal(s.Range.Start, st.Start) && bytes.Equal(s.Range.End, st.End) &&
		len(at) > 0 && !bytes.Equal(s.Range.Start, at) && s.Range.Contains(at) &&
		p.saturation.isSettled(s, r) && (r.areFit(s.Nodes) || r.isDiskBound(s)) &&
		r.hasSpaceForSplit(s)
}

// hasSpaceForSplit reports whether all nodes of a shard have room for a split: it
// writes a separate history for the new shard, at most as large as the shard's keys.
func (r *Reports) hasSpaceForSplit(s *Shard) bool {
	return !slices.ContainsFunc(s.Nodes, func(id kv.NodeID) bool {
		return !r.hasSpace(id, r.leaders[s.ID].Bytes/2)
	})
}
