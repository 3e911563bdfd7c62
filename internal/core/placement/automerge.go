package placement

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// mergePart bounds merges: two shards are merged if together they have less than this
// part of the size and the load for a split. The merged shard is then far from its next.
const mergePart = 4

// Shrinkage is a shard that is merged into the one before it, because both have shrunk.
// Bytes is their total size.
type Shrinkage struct {
	Shard, Into kv.ShardID
	Bytes       int64
}

// Merge returns the map that merges two shards which are small and quiet; nil if there
// are none, or if the cluster is changing. It undoes only automatic splits: a border that
// an operator has requested stays.
func (p *Planner) Merge(m *Map, r *Reports) (Map, *Shrinkage) {
	if p.SplitBytes == 0 || m.PlansMerge() || !r.isAtRest(m) {
		return Map{}, nil
	}
	for i := 1; i < len(m.Shards); i++ {
		before, s := &m.Shards[i-1], &m.Shards[i]
		a, b := r.leaders[before.ID], r.leaders[s.ID]
		if !s.Grown || !isMeasured(before, a) || !isMeasured(s, b) ||
			a.Bytes+b.Bytes >= p.SplitBytes/mergePart || !r.isWell(before) || !r.isWell(s) ||
			p.SplitLoad > 0 && !p.loads.areQuiet(before, s) || !r.areRoomy(m.mergeTargets(s), s) {
			continue
		}
		next, err := m.PlanMerge(s.Range.Start)
		if err != nil {
			return Map{}, nil
		}
		return next, &Shrinkage{Shard: s.ID, Into: before.ID, Bytes: a.Bytes + b.Bytes}
	}
	return Map{}, nil
}

// areRoomy reports whether all these nodes may get a replica that the shard could do without.
func (r *Reports) areRoomy(nodes []kv.NodeID, s *Shard) bool {
	return !slices.ContainsFunc(nodes, func(id kv.NodeID) bool {
		return r.answered[id] == nil || !r.hasSpace(id, roomFor(r.sizeOf(s))) ||
			!r.staysRoomy(id, s, 0)
	})
}

// isMeasured reports whether the size of a shard is known for its current range.
func isMeasured(s *Shard, st *kv.ShardStatus) bool {
	return st.Bytes > 0 && bytes.Equal(s.Range.Start, st.Start) &&
		bytes.Equal(s.Range.End, st.End)
}
