package placement

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Split is a planned split of a shard: its keys from At on become a new shard, the
// child.
type Split struct {
	At    []byte
	Child kv.ShardID
	// Grown is true if the split is automatic, because the shard is large or busy.
	Grown bool `json:",omitempty"`
}

// PlanSplit returns the map that plans a split at a key. The shard that has the key
// makes the split, and FinishSplit follows.
func (m *Map) PlanSplit(at []byte) (Map, error) {
	next := m.next()
	s := next.Shard(next.Locate(at).ID)
	switch {
	case bytes.Equal(s.Range.Start, at):
		return Map{}, kv.Invalid("shard %d begins at %q already", uint32(s.ID), at)
	case s.Split != nil:
		return Map{}, kv.Because(kv.ErrConflict, "shard %d is being split at %q; try again later",
			uint32(s.ID), s.Split.At)
	case next.isTaking(s.ID):
		return Map{}, errTaking(s.ID)
	case next.merges(s.ID):
		return Map{}, kv.Because(kv.ErrConflict, "shard %d is being merged; try again later",
			uint32(s.ID))
	case len(next.Shards) >= ShardsMax:
		return Map{}, kv.Invalid("the cluster has %d shards, the maximum", ShardsMax)
	}
	s.Split = &Split{At: bytes.Clone(at), Child: next.NewShardID()}
	return next, next.Validate()
}

// PlansSplit reports whether a split is planned.
func (m *Map) PlansSplit() bool {
	return slices.ContainsFunc(m.Shards, func(s Shard) bool { return s.Split != nil })
}

// PlansMore reports whether m plans a split that another map does not.
func (m *Map) PlansMore(than *Map) bool {
	return slices.ContainsFunc(m.Shards, func(s Shard) bool {
		if s.Split == nil {
			return false
		}
		known := than.Shard(s.ID)
		return known == nil || known.Split == nil
	})
}

// NewShardID returns an ID that was never used.
func (m *Map) NewShardID() kv.ShardID {
	last := kv.SystemShard
	for _, s := range m.Shards {
		last = max(last, s.ID)
		if s.Split != nil {
			last = max(last, s.Split.Child)
		}
	}
	for _, g := range m.System.Merged {
		last = max(last, g.ID)
	}
	return last + 1
}

// FinishSplit returns the map after a shard has made its planned split. If it was the
// only data shard, the oracle assigns revisions from then on, all above the shard's
// last one.
func (m *Map) FinishSplit(shard kv.ShardID, above kv.Revision) Map {
	next := m.next()
	i := slices.IndexFunc(next.Shards, func(s Shard) bool { return s.ID == shard })
	s := &next.Shards[i]
	child := Shard{
		ID: s.Split.Child, Range: kv.Range{Start: s.Split.At, End: s.Range.End},
		Epoch: s.Epoch + 1, Nodes: s.Nodes, Parent: s.ID, Grown: s.Split.Grown,
	}
	s.Range.End, s.Split = s.Split.At, nil
	s.Epoch++
	s.Splits++
	if m.Oracle() != kv.SystemShard {
		next.System.Above = above
	}
	next.Shards = slices.Insert(next.Shards, i+1, child)
	return next
}

// FirstFutureShard returns the lowest ID of a shard that a later map may add. It is 0 until
// the first split.
func (m *Map) FirstFutureShard() kv.ShardID {
	isChild := func(s Shard) bool { return s.Parent != kv.SystemShard }
	if len(m.System.Merged) == 0 && !slices.ContainsFunc(m.Shards, isChild) {
		return 0
	}
	first := m.NewShardID()
	for i := range m.Shards {
		if planned := m.Shards[i].Split; planned != nil {
			first = min(first, planned.Child)
		}
	}
	return first
}

// WithChildren returns shards, all shards from the ID first on that were split off from them,
// and all into which any of these were merged, ascending. It leaves out shards that no longer
// exist.
func (m *Map) WithChildren(shards []kv.ShardID, first kv.ShardID) []kv.ShardID {
	found := map[kv.ShardID]bool{}
	for _, id := range shards {
		found[id] = true
	}
	follow := func(from, to kv.ShardID) {
		if from != kv.SystemShard && found[from] {
			found[to] = true
		}
	}
	followSplit := func(parent, child kv.ShardID) {
		if child >= first {
			follow(parent, child)
		}
	}
	for before := 0; before < len(found); { // children follow their parents, so few rounds do
		before = len(found)
		for _, g := range m.System.Merged {
			followSplit(g.Parent, g.ID)
			follow(g.ID, g.Into)
		}
		for i := range m.Shards {
			followSplit(m.Shards[i].Parent, m.Shards[i].ID)
		}
	}
	var all []kv.ShardID
	m.all(func(s *Shard) {
		if found[s.ID] {
			all = append(all, s.ID)
		}
	})
	slices.Sort(all)
	return all
}

// validateSplit checks that a planned split is inside the shard's range.
func (s *Shard) validateSplit() error {
	if p := s.Split; p != nil && (!s.Range.Contains(p.At) || bytes.Equal(p.At, s.Range.Start)) {
		return fmt.Errorf("%w: shard %v is to be split at %q, which is not inside %v",
			kv.ErrCorrupt, s.ID, p.At, s.Range)
	}
	return nil
}

// Keys returns the range of the child.
func (p *Split) Keys(of kv.Range) kv.Range { return kv.Range{Start: p.At, End: of.End} }

// Divide returns the descriptors of a shard and its child after the split.
func (d *Descriptor) Divide() (rest, child Descriptor) {
	rest, child = *d, *d
	child.Shard, child.Start = d.Split.Child, d.Split.At
	rest.End = d.Split.At
	rest.Split, child.Split = nil, nil
	rest.Merge, child.Merge = nil, nil
	rest.RangeEpoch++
	child.RangeEpoch++
	rest.Splits++
	child.Splits, child.SplitsAfter = 0, 0
	return rest, child
}

// HasMissed reports whether a replica has begun a split or a merge that the map has not planned.
func (m *Map) HasMissed(d *Descriptor) bool {
	switch s := m.Shard(d.Shard); {
	case d.Merge != nil && d.Merge.Number > m.Version():
		return true
	case s == nil || d.Shard.IsSystem() || d.RangeEpoch < s.Epoch:
		return false
	case d.RangeEpoch == s.Epoch:
		return d.Split != nil && s.Split == nil
	default:
		return d.RangeEpoch > s.Epoch+1 || d.Split != nil || s.Split == nil && !m.PlansMerge()
	}
}
