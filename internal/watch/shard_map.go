package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/wire"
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

// mapChanged makes all readers follow the shards that have their keys now. They continue
// after the last revision of which they have all events: watches miss none and get none
// twice. The time that it takes does not depend on the number of watches.
func (h *Hub) mapChanged(now wire.Instant, m *placement.Map) {
	h.now, h.effects.Map = now, m
	for _, g := range h.groups.sorted() {
		switch shards := h.shardsOf(g.index.hull()); {
		case !g.follows(shards):
			h.dissolve(g, shards)
		case g.outdated():
			g.reread()
		}
	}
	for _, c := range h.catchUps.list() {
		switch {
		case !c.follows(h.shardsOf(c.keys)):
			c.each(h.restart)
		case c.outdated():
			c.rewind()
		}
	}
}

// dissolve closes a group to new watches, because its keys are in other shards now. It
// reads those shards until moveWatches has taken its last watch.
func (h *Hub) dissolve(g *group, shards []kv.ShardID) {
	if h.groups.byShards[g.name] == g {
		delete(h.groups.byShards, g.name)
		h.groups.dissolving = append(h.groups.dissolving, g)
	}
	g.waitsUntil = h.now + moveTimeout
	g.close()
	next := h.newReader(shards, g.pos, g.keys)
	next.prevKV, next.target = g.prevKV, g.target
	g.reader = next
	g.start(g)
}

// moveWatches moves some watches of dissolving groups to the groups of their shards.
// It reports whether it stopped at its bound.
func (h *Hub) moveWatches() (unfinished bool) {
	left := h.cfg.Bounds.PassWatchesMax
	for _, g := range slices.Clone(h.groups.dissolving) {
		for left > 0 && !g.closed && h.moveFirst(g) {
			left--
		}
	}
	return left == 0
}

// moveFirst moves the first watch of a dissolving group. It returns false if the watch's
// new group is too far ahead: it is cheaper to wait than to let each watch catch up.
func (h *Hub) moveFirst(g *group) bool {
	w := g.index.first()
	if to := h.groupOf(w); to != nil && g.pos < to.floor && h.now < g.waitsUntil {
		g.advanceTo(to.floor)
		return false
	}
	h.leave(w)
	// The group's revision is allocated. The watch may begin at a later one.
	if !h.join(w, g.pos) {
		h.awaitRevision(w)
	}
	return true
}

// follows reports whether a reader follows exactly these shards.
func (r *reader) follows(shards []kv.ShardID) bool {
	return slices.EqualFunc(r.cursors, shards, func(c *shardCursor, id kv.ShardID) bool {
		return c.shard == id
	})
}

// outdated reports whether the range of a shard has changed since the last request. The
// shard refuses requests for keys that it no longer has.
func (r *reader) outdated() bool {
	return slices.ContainsFunc(r.cursors, func(c *shardCursor) bool {
		return c.epoch != r.hub.rpc.Shard(c.shard).Epoch
	})
}
