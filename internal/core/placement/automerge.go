package placement

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/kv"
)

// mergePart bounds merges: two shards are merged if together they have less than this
// part of the size and the load for a split. The merged shard is then far from its next.
const mergePart = 4

// Shrinkage is a shard that is merged into the one before it. Bytes is their total size.
// Cut means that their border cuts too many transactions; otherwise both have shrunk.
type Shrinkage struct {
	Shard, Into kv.ShardID
	Bytes       int64
	Cut         bool
}

// Merge returns the map that merges two shards which are small and quiet, or whose border cuts too
// many transactions; nil if there are none, or if the cluster is changing. It undoes only automatic
// splits: a border that an operator has requested stays.
func (p *Planner) Merge(m *Map, r *Reports) (Map, *Shrinkage) {
	if p.SplitBytes == 0 || m.PlansMerge() || !r.isAtRest(m) {
		return Map{}, nil
	}
	for i := 1; i < len(m.Shards); i++ {
		before, s := &m.Shards[i-1], &m.Shards[i]
		a, b := r.leaders[before.ID], r.leaders[s.ID]
		if !s.Grown || !isMeasured(before, a) || !isMeasured(s, b) {
			continue
		}
		cut := p.cutsTooMuch(m.Shards[i-1:], r)
		shrunk := a.Bytes+b.Bytes < p.SplitBytes/mergePart &&
			(p.SplitLoad == 0 || p.loads.areQuiet(before, s))
		if !cut && !shrunk || !r.isWell(before) || !r.isWell(s) ||
			!r.areRoomy(m.mergeTargets(s), s) {
			continue
		}
		next, err := m.PlanMerge(s.Range.Start)
		if err != nil {
			return Map{}, nil
		}
		if cut {
			p.loads.shards[before.ID].splitAfter = p.loads.at + mergePause
		}
		return next, &Shrinkage{Shard: s.ID, Into: before.ID, Bytes: a.Bytes + b.Bytes, Cut: cut}
	}
	return Map{}, nil
}

// cutsTooMuch reports whether the first of some shards should be one with the next that is cut,
// and with all between them. They must stay well below the size for a split.
func (p *Planner) cutsTooMuch(shards []Shard, r *Reports) bool {
	if !p.loads.isCut(&shards[0]) {
		return false
	}
	sum, size := r.traffic[shards[0].ID], r.sizeOf(&shards[0])
	for i := 1; i < len(shards) && shards[i].Grown; i++ {
		t := r.traffic[shards[i].ID]
		sum.WrittenBytes += t.WrittenBytes
		sum.Work, sum.CutWork = sum.Work+t.Work, sum.CutWork+t.CutWork
		if size += r.sizeOf(&shards[i]); p.loads.isCut(&shards[i]) {
			return splitLoses(sum) && size < p.SplitBytes-p.SplitBytes/mergePart
		}
	}
	return false
}

// splitLoses reports whether each of two leaders has more to do than one would have alone. The
// bytes that a leader gets are for its own shard.
func splitLoses(t kv.Traffic) bool {
	work := t.Work + t.WrittenBytes/kv.BytesPerWrite
	return (work-t.CutWork)/2+cost.Cut*t.CutWork > work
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
