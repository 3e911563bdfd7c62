package watch

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// UpdateMap gives the hub a shard map of the node. It ignores one that is older than
// its own.
func (h *Hub) UpdateMap(now wire.Instant, m *placement.Map) {
	h.now = now
	h.rpc.UpdateMap(now, m)
}

// shardsOf returns the shards that a range spans, in the order of their keys.
func (h *Hub) shardsOf(r kv.Range) []kv.ShardID {
	var list []kv.ShardID
	for _, s := range h.rpc.Map().Overlapping(r) {
		list = append(list, s.ID)
	}
	return list
}

// mapChanged gives new readers to the watches of the shards that have other keys now. They
// continue after the last revision of which they have all events: they miss none and get none
// twice.
func (h *Hub) mapChanged(now wire.Instant, m *placement.Map) {
	h.now, h.effects.Map = now, m
	r := regrouping{hub: h, byShards: map[string]*successor{}}
	for _, g := range h.groups.sorted() {
		if g.outdated() {
			r.take(g)
		}
	}
	for _, s := range r.successors {
		s.start(h)
	}
	for _, c := range h.catchUps.list() {
		if c.outdated() {
			c.each(h.restart)
		}
	}
}

// outdated reports whether the range of a shard has changed since the reader began. The
// shard refuses requests for keys that it no longer has.
func (r *reader) outdated() bool {
	return slices.ContainsFunc(r.cursors, func(c *shardCursor) bool {
		s := r.hub.rpc.Shard(c.shard)
		return s == nil || !s.Range.ContainsRange(c.keys) || !c.keys.ContainsRange(s.Range)
	})
}

// regrouping distributes the watches of outdated groups among new ones. The events of the whole
// node wait meanwhile, so it visits each watch only once.
type regrouping struct {
	hub        *Hub
	successors []*successor
	byShards   map[string]*successor
	// last has the previous watch. The next one mostly has the same shards.
	last *successor
}

// successor is a group that is being put together.
type successor struct {
	group  *group
	shards []kv.ShardID
	// keys is the range of all its shards. A watch of them starts in first, and ends above
	// lastStart.
	keys, first kv.Range
	lastStart   []byte
	// taken has its watches from the current group.
	taken indexBuilder
	// pos is the lowest position of the groups that its watches come from, target their highest
	// target.
	pos, target kv.Revision
}

// take ends a group, and takes its watches.
func (r *regrouping) take(g *group) {
	var takers []*successor
	g.index.root.each(func(n *indexNode) {
		w := n.watch
		if r.last == nil || !r.last.isFor(w.req.Range) {
			r.last = r.successorOf(w.req.Range)
		}
		s := r.last
		if s.taken.add(n); s.taken.size == 1 {
			takers = append(takers, s)
		}
		w.pos, w.group = w.position(), s.group
		if w.req.PrevKV {
			s.group.prevKVs++
		}
	})
	for _, s := range takers {
		s.taken.addTo(&s.group.index)
		s.pos, s.target = min(s.pos, g.pos), max(s.target, g.target)
	}
	r.hub.endGroup(g)
}

// successorOf returns the successor for the shards of a range.
func (r *regrouping) successorOf(keys kv.Range) *successor {
	shards := r.hub.shardsOf(keys)
	name := groupName(shards)
	if s := r.byShards[name]; s != nil {
		return s
	}
	first, last := r.hub.rpc.Shard(shards[0]).Range, r.hub.rpc.Shard(shards[len(shards)-1]).Range
	s := &successor{
		group: &group{name: name}, shards: shards, pos: kv.RevisionMax,
		keys: hull(first, last), first: first, lastStart: last.Start,
	}
	r.byShards[name], r.successors = s, append(r.successors, s)
	return s
}

// isFor reports whether a range spans exactly the shards of s.
func (s *successor) isFor(r kv.Range) bool {
	return s.keys.ContainsRange(r) && (len(s.shards) == 1 ||
		s.first.Contains(r.Start) && (r.End == nil || bytes.Compare(r.End, s.lastStart) > 0))
}

// start starts the group. There is no other of its shards: one of them has other keys now, and
// all its groups have ended.
func (s *successor) start(h *Hub) {
	g := s.group
	g.reader, g.floor = h.newReader(s.shards, s.pos, g.index.hull()), s.pos
	g.prevKV, g.target = g.prevKVs > 0, s.target
	h.startGroup(g)
}
