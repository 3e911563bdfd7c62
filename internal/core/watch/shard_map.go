package watch

import (
	"bytes"
	"maps"
	"slices"
	"sort"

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

// shardSpan identifies adjacent shards.
type shardSpan struct{ first, last kv.ShardID }

// span returns the shards that hold the watch's range, which is not empty.
func (w *watch) span() shardSpan {
	shards, r := w.stream.tenant.shards.Shards, w.req.Range
	first := sort.Search(len(shards)-1, func(i int) bool {
		return bytes.Compare(shards[i].Range.End, r.Start) > 0
	})
	last := sort.Search(len(shards)-1, func(i int) bool {
		return r.End != nil && bytes.Compare(shards[i].Range.End, r.End) >= 0
	})
	return shardSpan{shards[first].ID, shards[last].ID}
}

// mapChanged replaces the readers of shards that were split or merged. Their watches keep their
// positions, so they miss no event and get none twice.
func (h *Hub) mapChanged(now wire.Instant, m *placement.Map) {
	h.now, h.effects.Map = now, m
	h.tenant(kv.DefaultTenant).shards = m // the others keep their one shard
	maps.DeleteFunc(h.tenants.byID, func(id kv.ShardID, _ *tenant) bool { return m.HasRemoved(id) })
	old := slices.DeleteFunc(h.readers(), func(r *reader) bool { return !r.outdated() })
	for _, r := range old {
		r.close()
	}
	kept := len(h.groups.list)
	for _, r := range old {
		for _, w := range r.index.list() {
			if w.pos, w.reader = w.position(), nil; w.state == synced {
				h.regroup(w, r)
			} else {
				h.enqueue(w)
			}
		}
	}
	for _, g := range h.groups.list[kept:] {
		g.keys, g.prevKV, g.floor = g.index.hull(), g.prevKVs > 0, g.pos
		g.start(h, g)
	}
}

// regroup moves a synced watch from a closed reader to its new group. That group has not started:
// one of its shards has changed, and all readers of that shard were closed.
func (h *Hub) regroup(w *watch, old *reader) {
	shards := w.span()
	g := h.groups.byShards[shards]
	if g == nil {
		g = h.newGroup(old.tenant, shards, old.pos)
	}
	g.pos, g.target = min(g.pos, old.pos), max(g.target, old.target)
	g.add(w)
}

// outdated reports whether the range of a shard has changed since the reader began. The
// shard refuses requests for keys that it no longer has.
func (r *reader) outdated() bool {
	return !r.tenant.id.IsTenant() && slices.ContainsFunc(r.cursors, func(c *shardCursor) bool {
		s := r.hub.rpc.Shard(c.shard)
		return s == nil || !s.Range.ContainsRange(c.keys) || !c.keys.ContainsRange(s.Range)
	})
}
