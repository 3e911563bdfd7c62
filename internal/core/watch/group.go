package watch

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/miruvor/miruvor/internal/kv"
)

// groups are the synced watches, by their shards.
type groups struct {
	byShards map[string]*group
	// list has them in the order of their creation.
	list []*group
	// watches counts the watches of them all.
	watches int
}

func (s *groups) sorted() []*group { return slices.Clone(s.list) }

// group is the synced watches of the same shards. They share a reader.
type group struct {
	reader
	name  string
	index index
	// prevKVs counts the watches that want previous values.
	prevKVs int
	// recent are the last events: all above floor.
	recent      []kv.Event
	recentBytes int
	floor       kv.Revision
	// notified are the watches with an event in the current batch.
	notified []*watch
}

// groupName names a group by its shards.
func groupName(shards []kv.ShardID) string {
	var name []byte
	for _, s := range shards {
		name = binary.BigEndian.AppendUint32(name, uint32(s))
	}
	return string(name)
}

// groupOf returns the group of a watch's shards, nil if there is none.
func (h *Hub) groupOf(w *watch) *group {
	return h.groups.byShards[groupName(h.shardsOf(w.req.Range))]
}

// join adds a watch to its group. The watch has all events up to and including at, an
// allocated revision. join returns false if the group is too far ahead, or the stream
// has no room.
func (h *Hub) join(w *watch, at kv.Revision) bool {
	shards := h.shardsOf(w.req.Range)
	name := groupName(shards)
	g := h.groups.byShards[name]
	if g == nil {
		g = &group{reader: h.newReader(shards, at, w.req.Range), name: name, floor: at}
		g.prevKV = w.req.PrevKV
		if len(h.groups.list) == 0 {
			h.revisions.checkedAt = h.now // its first watch begins at the current revision
		}
		h.startGroup(g)
	}
	ahead := at < g.pos
	known := g.includes(w)
	if !known {
		g.include(w)
	}
	if ahead && (!known || at < g.floor || !g.replay(w)) {
		return false
	}
	w.state, w.group, w.density = synced, g, density{}
	h.groups.watches++
	g.index.add(w)
	if w.req.PrevKV {
		g.prevKVs++
	}
	for _, p := range w.stream.progress {
		g.advanceTo(p.at)
	}
	return true
}

// includes reports whether the group reads everything that a watch wants.
func (g *group) includes(w *watch) bool {
	return g.keys.ContainsRange(w.req.Range) && (g.prevKV || !w.req.PrevKV)
}

// include extends the keys and values that the group reads to those of a watch, from
// pos on.
func (g *group) include(w *watch) {
	g.keys = hull(g.keys, w.req.Range)
	if g.index.size >= groupNarrowMax {
		g.keys = kv.Range{}
	}
	g.prevKV = g.prevKV || w.req.PrevKV
	g.reread()
}

// reread forgets the recent events, which may lack keys or values that the group now
// reads, and reads again from pos.
func (g *group) reread() {
	g.floor, g.recent, g.recentBytes = g.pos, nil, 0
	g.rewind()
}

// replay sends a watch a copy of the recent events that it lacks. It returns false if
// the stream has no room.
func (g *group) replay(w *watch) bool {
	var b batch
	for i := g.firstAfter(w.pos); i < len(g.recent); i++ {
		if w.wants(&g.recent[i]) {
			b.add(g.recent, i)
		}
	}
	b.events, b.first = slices.Clone(b.events), -1
	if !w.req.PrevKV {
		for i := range b.events {
			b.events[i].Prev = nil
		}
	}
	return g.hub.send(w, b, g.pos)
}

// firstAfter returns the index of the first recent event above a revision.
func (g *group) firstAfter(rev kv.Revision) int {
	return sort.Search(len(g.recent), func(i int) bool { return g.recent[i].KV.ModRevision > rev })
}

func havePrev(events []kv.Event) bool {
	return slices.ContainsFunc(events, func(e kv.Event) bool { return e.Prev != nil })
}

func withoutPrev(events []kv.Event) []kv.Event {
	bare := append([]kv.Event(nil), events...)
	for i := range bare {
		bare[i].Prev = nil
	}
	return bare
}

// leave removes a watch from its group. A group ends with its last watch.
func (h *Hub) leave(w *watch) {
	g := w.group
	w.pos, w.group = w.position(), nil
	h.groups.watches--
	g.index.remove(w)
	if w.req.PrevKV {
		g.prevKVs--
	}
	if g.index.size > 0 {
		g.prevKV = g.prevKVs > 0
		return
	}
	h.endGroup(g)
}

func (h *Hub) startGroup(g *group) {
	h.groups.byShards[g.name] = g
	h.groups.list = append(h.groups.list, g)
	g.start(g)
}

func (h *Hub) endGroup(g *group) {
	g.close()
	delete(h.groups.byShards, g.name)
	h.groups.list = slices.DeleteFunc(h.groups.list, func(o *group) bool { return o == g })
}

// take implements sink: it sends each event to the watches that match.
func (g *group) take(after, upTo kv.Revision, events []kv.Event) {
	var bare []kv.Event
	if g.prevKVs < g.index.size && havePrev(events) {
		bare = withoutPrev(events)
	}
	var full []*watch // whose streams have no room left
	i := 0
	offer := func(w *watch) {
		if !w.wants(&events[i]) {
			return
		}
		if s := w.stream; len(w.batch.events) == 0 {
			if s.bytes+s.batched >= g.hub.cfg.Bounds.QueueBytesMax {
				full = append(full, w)
				return
			}
			g.notified = append(g.notified, w)
		}
		from := events
		if bare != nil && !w.req.PrevKV {
			from = bare
		}
		w.batch.add(from, i)
		w.stream.batched += eventSize(&from[i])
	}
	for i = range events {
		g.index.stab(events[i].KV.Key, offer)
		for _, w := range full {
			g.hub.pauseAt(w, after)
		}
		full = full[:0]
	}
	g.flush(after, upTo)
	g.remember(events)
	g.hub.answerProgress()
}

// flush sends the batches. A watch whose stream has no room is paused at after.
func (g *group) flush(after, upTo kv.Revision) {
	for i, w := range g.notified {
		g.notified[i], w.stream.batched = nil, 0
		if b := w.batch.take(); !g.hub.send(w, b, upTo) {
			g.hub.pauseAt(w, after)
		}
	}
	g.notified = g.notified[:0]
}

// remember adds to the recent events, and drops the oldest.
func (g *group) remember(events []kv.Event) {
	for i := range events {
		g.recentBytes += eventSize(&events[i])
	}
	g.recent = append(g.recent, events...)
	n := 0
	for g.recentBytes > g.hub.cfg.Bounds.RecentBytesMax {
		g.recentBytes -= eventSize(&g.recent[n])
		g.floor = g.recent[n].KV.ModRevision
		n++
	}
	clear(g.recent[:n])
	g.recent = g.recent[n:]
}

// compacted implements sink. It ends the watches that lack compacted events.
func (g *group) compacted(floor kv.Revision) {
	var lost []*watch
	g.index.each(func(w *watch) {
		if w.position()+1 < floor {
			lost = append(lost, w)
		}
	})
	for _, w := range lost {
		g.hub.endCompacted(w, floor)
	}
	if !g.closed {
		g.pos = max(g.pos, floor-1)
		g.reread()
	}
}
