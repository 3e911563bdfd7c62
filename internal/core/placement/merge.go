package placement

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Merge is a planned merge: the shard gives all its keys to the one before it.
type Merge struct {
	Into kv.ShardID
	// Number distinguishes this attempt from earlier ones. It is the version of the map
	// that planned it.
	Number uint64
	// CalledOff asks the shard to give the merge up. Its log decides whether that is in time:
	// the merge stays in the map until it is given up or finished.
	CalledOff bool `json:",omitempty"`
}

// Merged is a former shard that has given its keys to another one.
type Merged struct {
	ID, Into kv.ShardID
	// Parent is the shard that it was split off from, 0 for none.
	Parent kv.ShardID `json:",omitempty"`
	// Open is set until all replicas of Into have the keys. The merged shard's replicas
	// stay until then.
	Open bool `json:",omitempty"`
}

// Merging is a merge in the descriptors of both shards: the one that gives its keys,
// and the one that takes them.
type Merging struct {
	Number uint64     `json:"number"`
	With   kv.ShardID `json:"with"`
	// Gives is true if this shard gives its keys to the other one.
	Gives bool `json:"gives,omitempty"`
	// Index is the index of the log entry that began the merge here.
	Index uint64 `json:"index"`
	// Done is true if the shard has taken the keys, or has given them and no longer
	// serves requests. Replicas from NextReplica on were added after that.
	Done        bool         `json:"done,omitempty"`
	NextReplica kv.ReplicaID `json:"next_replica,omitempty"`
}

// Merges is the part of a shard's descriptor about merges.
type Merges struct {
	// Merge is the last merge. Merges up to the number MergesAfter were aborted.
	Merge       *Merging `json:"merge,omitempty"`
	MergesAfter uint64   `json:"merges_after,omitempty"`
	// Shared is true if the shard's revisions come from the oracle, even if it has all
	// keys.
	Shared bool `json:"shared,omitempty"`
}

// HasGiven reports whether the shard has given its keys to another one.
func (d *Descriptor) HasGiven() bool { return d.Merge != nil && d.Merge.Gives && d.Merge.Done }

// HasTaken reports whether the shard has taken the keys of another one.
func (d *Descriptor) HasTaken() bool { return d.Merge != nil && !d.Merge.Gives && d.Merge.Done }

// IsFixed reports whether the shard's replicas must stay as they are, because of a merge.
func (d *Descriptor) IsFixed() bool { return d.Merge != nil && !d.HasTaken() }

// SamePlaces reports whether two shards have their replicas in the same directories,
// and all are voters.
func (d *Descriptor) SamePlaces(other *Descriptor) bool {
	if len(d.Replicas) != len(other.Replicas) || d.Voters() != len(d.Replicas) ||
		other.Voters() != len(d.Replicas) {
		return false
	}
	return !slices.ContainsFunc(d.Replicas, func(r Replica) bool {
		there, ok := other.On(r.Node)
		return !ok || there.Incarnation != r.Incarnation
	})
}

// Take returns the descriptor of a shard that has taken the keys of the one behind it.
func (d *Descriptor) Take(source *Descriptor) Descriptor {
	next, merge := *d, *d.Merge
	merge.Done, merge.NextReplica = true, d.NextReplica
	next.End, next.Merge, next.Shared = source.End, &merge, true
	next.Fence = max(d.Fence, source.Fence)
	next.RangeEpoch++
	return next
}

// PlanMerge returns the map that plans a merge of the shard beginning at a key into the
// one before it.
func (m *Map) PlanMerge(at []byte) (Map, error) {
	next := m.next()
	i := slices.IndexFunc(next.Shards, func(s Shard) bool { return bytes.Equal(s.Range.Start, at) })
	if i <= 0 {
		return Map{}, kv.Invalid("no shard begins at %q, except perhaps the first one", at)
	}
	into, s := &next.Shards[i-1], &next.Shards[i]
	for _, shard := range []*Shard{into, s} {
		if m.isTaking(shard.ID) {
			return Map{}, errTaking(shard.ID)
		}
		if shard.Split != nil || m.merges(shard.ID) {
			return Map{}, kv.Because(kv.ErrConflict,
				"shard %d is being split or merged; try again later", uint32(shard.ID))
		}
	}
	s.Merge = &Merge{Into: into.ID, Number: next.Version()}
	s.Nodes = slices.Clone(into.Nodes)
	return next, next.Validate()
}

// mergeTargets returns the nodes that need a replica of a shard before it can be merged into the
// one before it, which must exist.
func (m *Map) mergeTargets(s *Shard) []kv.NodeID {
	before := &m.Shards[m.indexOf(s.Range.Start)-1]
	return slices.DeleteFunc(slices.Clone(before.Nodes), func(id kv.NodeID) bool {
		return slices.Contains(s.Nodes, id)
	})
}

// checkMergeRoom returns kv.ErrNoSpace if one of mergeTargets has no room for its replica. That
// node would stop the puts of the whole cluster.
func (m *Map) checkMergeRoom(s *Shard, r *Reports) error {
	for _, id := range m.mergeTargets(s) {
		if r.answered[id] != nil && !r.hasRoom(id, m, s) {
			return kv.Because(kv.ErrNoSpace, "%s has no room for a copy of shard %d, which a "+
				"merge needs on all nodes of the shard before it: first move that one off %[1]s",
				m.NameOf(id), uint32(s.ID))
		}
	}
	return nil
}

// merges reports whether a merge gives or takes a shard's keys.
func (m *Map) merges(id kv.ShardID) bool {
	return slices.ContainsFunc(m.Shards, func(s Shard) bool {
		return s.Merge != nil && (s.ID == id || s.Merge.Into == id)
	}) || m.isTaking(id)
}

// isTaking reports whether a shard has taken the keys of another, but not all its replicas have.
func (m *Map) isTaking(id kv.ShardID) bool { return m.OpenMerges()[id] != 0 }

// OpenMerges returns the merged shards whose keys not all replicas have taken, by their targets.
func (m *Map) OpenMerges() map[kv.ShardID]kv.ShardID {
	sources := map[kv.ShardID]kv.ShardID{}
	for _, g := range m.System.Merged {
		if g.Open {
			sources[g.Into] = g.ID
		}
	}
	return sources
}

func errTaking(id kv.ShardID) error {
	return kv.Because(kv.ErrConflict, "shard %d is finishing a merge: not all its copies have the "+
		"new keys yet; try again later", uint32(id))
}

// PlansMerge reports whether a merge is planned or in progress.
func (m *Map) PlansMerge() bool {
	return slices.ContainsFunc(m.Shards, func(s Shard) bool { return s.Merge != nil }) ||
		slices.ContainsFunc(m.System.Merged, func(g Merged) bool { return g.Open })
}

// MergeInto returns the number of the merge that gives keys to a shard, 0 for none.
func (m *Map) MergeInto(s *Shard) uint64 {
	if s.Range.End == nil {
		return 0
	}
	if p := m.Locate(s.Range.End).Merge; p != nil {
		return p.Number
	}
	return 0
}

// NodesOf returns the nodes on which a shard should be: before a merge, the nodes of
// the shard that takes its keys.
func (m *Map) NodesOf(s *Shard) []kv.NodeID {
	if s.Merge != nil {
		return m.Shard(s.Merge.Into).Nodes
	}
	return s.Nodes
}

// followTargets gives each shard that is to be merged the nodes of the shard that takes its keys.
// Its replicas follow these (NodesOf), so a replica on another node would never be made.
func (m *Map) followTargets() {
	for i := range m.Shards {
		if m.Shards[i].Merge != nil {
			m.Shards[i].Nodes = m.Shards[i-1].Nodes
		}
	}
}

// awaitsMerge reports whether a planned merge gives or takes a shard's keys.
func (m *Map) awaitsMerge(s *Shard) bool { return s.Merge != nil || m.MergeInto(s) != 0 }

// copiedBytes returns how much a node gets with a replica of a shard: a shard that is to be merged
// into it follows.
func (m *Map) copiedBytes(s *Shard, r *Reports) int64 {
	if m.MergeInto(s) != 0 {
		return r.sizeOf(s) + r.sizeOf(m.Locate(s.Range.End))
	}
	return r.sizeOf(s)
}

// callOffMerge asks the shard to give its planned merge up, and keeps it from automatic merges.
func (s *Shard) callOffMerge() {
	s.Merge, s.Grown = &Merge{Into: s.Merge.Into, Number: s.Merge.Number, CalledOff: true}, false
}

// RetryMerge returns the map after a shard's merge was aborted. It plans the merge again,
// unless that is called off: then the shard stays, on the nodes that it was to be merged on.
func (m *Map) RetryMerge(shard kv.ShardID) Map {
	next := m.next()
	s := next.Shard(shard)
	if s.Merge.CalledOff {
		s.Nodes, s.Merge = m.NodesOf(s), nil
		return next
	}
	s.Merge = &Merge{Into: s.Merge.Into, Number: next.Version()}
	return next
}

// FinishMerge returns the map after a shard has given its keys to the one before it.
// From then on the oracle assigns revisions, even if one shard is left.
func (m *Map) FinishMerge(shard kv.ShardID) Map {
	next := m.next()
	i := slices.IndexFunc(next.Shards, func(s Shard) bool { return s.ID == shard })
	s, into := next.Shards[i], &next.Shards[i-1]
	into.Range.End = s.Range.End
	into.Epoch++
	next.System.Shared = true
	next.System.Merged = append(slices.Clone(m.System.Merged),
		Merged{ID: s.ID, Into: into.ID, Parent: s.Parent, Open: true})
	next.Shards = slices.Delete(next.Shards, i, i+1)
	return next
}

// CloseMerge returns the map after all replicas have the keys of a merged shard.
func (m *Map) CloseMerge(shard kv.ShardID) Map {
	next := m.next()
	next.System.Merged = slices.Clone(m.System.Merged)
	for i := range next.System.Merged {
		if g := &next.System.Merged[i]; g.ID == shard {
			g.Open = false
		}
	}
	return next
}

// MergedShard returns the record of a merged shard, nil if the shard was not merged.
func (m *Map) MergedShard(id kv.ShardID) *Merged {
	for i := range m.System.Merged {
		if g := &m.System.Merged[i]; g.ID == id {
			return g
		}
	}
	return nil
}

// ParentOf returns the shard from which a possibly merged shard was split off, 0 for none.
func (m *Map) ParentOf(id kv.ShardID) kv.ShardID {
	if s := m.Shard(id); s != nil {
		return s.Parent
	}
	if g := m.MergedShard(id); g != nil {
		return g.Parent
	}
	return 0
}

// Successor returns the shard that has the keys of a possibly merged shard.
func (m *Map) Successor(id kv.ShardID) kv.ShardID {
	for g := m.MergedShard(id); g != nil; g = m.MergedShard(id) {
		id = g.Into
	}
	return id
}

// validateMerge checks that a planned merge is into the shard before, which is nil for
// the first one.
func (s *Shard) validateMerge(before *Shard) error {
	if s.Merge != nil && (before == nil || before.ID != s.Merge.Into) {
		return fmt.Errorf("%w: shard %v is to be merged into %v, which is not the one before it",
			kv.ErrCorrupt, s.ID, s.Merge.Into)
	}
	return nil
}
