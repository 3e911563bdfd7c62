package watch

import (
	"cmp"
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

// mapChanged moves the watches whose range is now in other shards to other readers.
// They continue after the last revision of which they have all events: they miss none
// and get none twice.
func (h *Hub) mapChanged(now wire.Instant, m *placement.Map) {
	h.now, h.effects.Map = now, m
	var current []movedWatch
	for _, w := range h.moved() {
		before, read := w.state, kv.RevisionMax
		if w.group != nil {
			read = w.group.pos
		}
		h.detach(w)
		w.shards = h.shardsOf(w.req.Range)
		switch before {
		case synced:
			w.state, current = queued, append(current, movedWatch{w, min(w.pos, read)})
		case catchingUp:
			h.awaitRevision(w)
		}
	}
	for _, g := range h.groups.sorted() {
		if g.outdated() {
			g.reread()
		}
	}
	for _, c := range h.catchUps.list() {
		if c.outdated() {
			c.rewind()
		}
	}
	for _, w := range current {
		if !h.join(w.watch, w.read) {
			h.awaitRevision(w.watch)
		}
	}
}

// movedWatch is a watch that has to join another group. The old group has read all
// events up to read. The watch itself may begin at a revision that does not exist yet.
type movedWatch struct {
	*watch
	read kv.Revision
}

// moved returns the watches whose range is now in other shards, in the order in which
// they were added.
func (h *Hub) moved() []*watch {
	var list []*watch
	for _, s := range h.streams {
		for _, w := range s.watches {
			if !slices.Equal(w.shards, h.shardsOf(w.req.Range)) {
				list = append(list, w)
			}
		}
	}
	slices.SortFunc(list, func(a, b *watch) int { return cmp.Compare(a.number, b.number) })
	return list
}

// outdated reports whether the range of a shard has changed since the last request. The
// shard refuses requests for keys that it no longer has.
func (r *reader) outdated() bool {
	return slices.ContainsFunc(r.cursors, func(c *shardCursor) bool {
		return c.epoch != r.hub.rpc.Shard(c.shard).Epoch
	})
}
