package watch

import (
	"slices"
	"sort"

	"github.com/miruvor/miruvor/internal/kv"
)

// groups holds the synced watches.
type groups struct {
	byShards map[shardSpan]*group
	// list has the same groups in the order of their creation.
	list []*group
}

// group reads new events for all synced watches that span the same shards.
type group struct {
	reader
	shards shardSpan
	// recent are all events above floor, for watches that join a little behind.
	recent      []kv.Event
	recentBytes int
	floor       kv.Revision
}

// newGroup registers a group that has not started to read.
func (h *Hub) newGroup(t *tenant, shards shardSpan, pos kv.Revision) *group {
	g := &group{reader: reader{tenant: t, pos: pos}, shards: shards, floor: pos}
	h.groups.byShards[shards], h.groups.list = g, append(h.groups.list, g)
	t.groups = append(t.groups, g)
	return g
}

// join makes a watch synced. The watch has all events up to and including at, an allocated
// revision. join returns false if its group is too far ahead, or its stream has no room.
func (h *Hub) join(w *watch, at kv.Revision) bool {
	shards := w.span()
	g := h.groups.byShards[shards]
	if g == nil {
		t := w.stream.tenant
		if len(t.groups) == 0 {
			t.checkedAt = h.now // the watch has just got the current revision
		}
		g = h.newGroup(t, shards, at)
		g.keys, g.prevKV = w.req.Range, w.req.PrevKV
		g.start(h, g)
	}
	g.include(w.req.Range, w.req.PrevKV)
	if at < g.pos && (at < g.floor || !g.replay(w)) {
		return false
	}
	h.detach(w)
	w.state = synced
	g.add(w)
	for _, p := range w.stream.progress {
		g.advanceTo(p.at)
	}
	return true
}

// includes reports whether the group reads these keys, with previous values if prevKV is set.
func (g *group) includes(keys kv.Range, prevKV bool) bool {
	return g.keys.ContainsRange(keys) && (g.prevKV || !prevKV)
}

// include widens what the group reads, if necessary. It then loses its recent events.
func (g *group) include(keys kv.Range, prevKV bool) {
	if g.includes(keys, prevKV) {
		return
	}
	g.keys, g.prevKV = hull(g.keys, keys), g.prevKV || prevKV
	if g.index.size >= groupNarrowMax {
		g.keys = kv.Range{}
	}
	g.skipTo(g.pos)
}

// replay sends a watch a copy of the recent events that it lacks. It returns false if
// the stream has no room.
func (g *group) replay(w *watch) bool {
	var b batch
	for _, e := range g.recentAfter(w.position()) {
		if w.wants(&e) && w.req.Contains(e.KV.Key) {
			if !w.req.PrevKV {
				e.DropPrev()
			}
			b.events = append(b.events, e)
			b.count(&e)
		}
	}
	return g.hub.send(w, b, g.pos)
}

// recentAfter returns the recent events above a revision.
func (g *group) recentAfter(rev kv.Revision) []kv.Event {
	isAbove := func(i int) bool { return g.recent[i].KV.ModRevision > rev }
	return g.recent[sort.Search(len(g.recent), isAbove):]
}

// take implements owner.
func (g *group) take(after kv.Revision, events []kv.Event) {
	g.dispatch(after, events)
	for i := range events {
		g.recentBytes += eventSize(&events[i])
	}
	g.recent = append(g.recent, events...)
	for g.recentBytes > g.hub.cfg.Bounds.RecentBytesMax {
		g.recentBytes -= eventSize(&g.recent[0])
		g.floor = g.recent[0].KV.ModRevision
		g.recent[0] = kv.Event{}
		g.recent = g.recent[1:]
	}
	if len(events) > g.hub.cfg.Bounds.RecentBytesMax/eventBytes { // the rest would keep their room
		g.recent = append([]kv.Event(nil), g.recent...)
	}
}

// skipTo implements owner.
func (g *group) skipTo(rev kv.Revision) {
	g.floor, g.recent, g.recentBytes = rev, nil, 0
	g.seek(rev)
}

// end implements owner.
func (g *group) end() {
	all := &g.hub.groups
	delete(all.byShards, g.shards)
	isThis := func(o *group) bool { return o == g }
	all.list = slices.DeleteFunc(all.list, isThis)
	g.tenant.groups = slices.DeleteFunc(g.tenant.groups, isThis)
}
