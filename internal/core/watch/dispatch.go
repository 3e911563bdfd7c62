package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// add makes the reader serve a watch.
func (r *reader) add(w *watch) {
	w.reader = r
	r.index.add(w)
	if w.req.PrevKV {
		r.prevKVs++
	}
}

// detach takes a watch from its reader, if it has one. A reader closes with its last watch.
func (h *Hub) detach(w *watch) {
	r := w.reader
	if r == nil {
		return
	}
	w.pos, w.reader = w.position(), nil
	if w.req.PrevKV {
		r.prevKVs--
	}
	r.prevKV = r.prevKVs > 0
	if r.index.remove(w); r.index.size == 0 {
		r.close()
	}
}

// dispatch sends each watch its share of the events, which are those above after up to r.pos.
// It pauses the watches whose share does not fit into their stream's queue, and returns them.
func (r *reader) dispatch(after kv.Revision, events []kv.Event) (full []*watch) {
	h, bare := r.hub, events
	if r.prevKVs < r.index.size {
		bare = withoutPrev(events)
	}
	for i := range events {
		before := len(full)
		r.index.stab(events[i].KV.Key, func(w *watch) {
			from := bare
			if w.req.PrevKV {
				from = events
			}
			if w.wants(&from[i]) && !r.collect(w, from, i) {
				full = append(full, w)
			}
		})
		for _, w := range full[before:] {
			h.pauseAt(w, after)
		}
	}
	sharers := 0
	for _, w := range r.batched {
		if w.batch.isShared() {
			sharers++
		}
	}
	for _, w := range r.batched {
		w.stream.batched, w.batch.sharers = 0, sharers
		if !h.send(w, w.batch.take(), r.pos) {
			h.pauseAt(w, after)
			full = append(full, w)
		}
	}
	clear(r.batched)
	r.batched = r.batched[:0]
	return full
}

// collect adds events[i] to the batch of a watch. If the stream's queue will be full even without
// that batch, it drops the batch and returns false.
func (r *reader) collect(w *watch, events []kv.Event, i int) bool {
	s := w.stream
	if s.batched -= w.batch.bytes; s.bytes+s.batched >= r.hub.cfg.Bounds.QueueBytesMax {
		w.batch = batch{}
		return false
	}
	if len(w.batch.events) == 0 {
		r.batched = append(r.batched, w)
	}
	w.batch.add(events, i)
	s.batched += w.batch.bytes
	return true
}

// withoutPrev returns the events without previous values, in a copy if they have any.
func withoutPrev(events []kv.Event) []kv.Event {
	if !slices.ContainsFunc(events, func(e kv.Event) bool { return e.Prev != nil }) {
		return events
	}
	bare := slices.Clone(events)
	for i := range bare {
		bare[i].DropPrev()
	}
	return bare
}

// compacted ends the watches that lack events below floor. The others go on from there.
func (r *reader) compacted(floor kv.Revision) {
	for _, w := range r.index.list() {
		if w.position()+1 < floor {
			r.hub.endCompacted(w, floor)
		}
	}
	if !r.closed {
		r.owner.skipTo(max(r.pos, floor-1))
	}
}

// batch collects the events of one watch from a slice that watches share.
type batch struct {
	events []kv.Event
	// first is the index of the first event in the slice, -1 if events is a copy.
	first int
	bytes int
	// reading is the part of bytes with which the receiver reads and sends omitted values.
	reading int
	// of is the length of the shared slice.
	of int
	// sharers counts the batches of that slice that are isShared.
	sharers int
}

// An API encodes more than longBytes of events in parts, of about partBytes and one event.
const (
	longBytes = 2 << 20
	partBytes = 64 << 10
)

// isShared reports whether the batch is most of the shared slice.
func (b *batch) isShared() bool { return b.first >= 0 && 2*len(b.events) > b.of }

// memory returns what the batch costs its stream. Watches divide what they share, or most would
// wait, and then read it again.
func (b *batch) memory(sharesEncoding bool) int {
	switch {
	case b.sharers < 2 || !b.isShared():
	case b.bytes > longBytes || b.reading > 0:
		shared := b.bytes - b.reading
		return shared/b.sharers + partBytes + shared/len(b.events) + b.reading
	case sharesEncoding:
		return b.bytes / b.sharers
	}
	return b.bytes
}

// add appends all[i]. Adjacent events need no copy.
func (b *batch) add(all []kv.Event, i int) {
	n := len(b.events)
	switch {
	case n == 0:
		b.events, b.first, b.of = all[i:i+1:i+1], i, len(all)
	case b.first >= 0 && b.first+n == i:
		b.events = all[b.first : i+1 : i+1]
	default: // a shared slice has no capacity left, so append copies it
		b.events, b.first = append(b.events, all[i]), -1
	}
	b.count(&all[i])
}

// count adds the memory of an event. A receiver holds one omitted value and a part at a time, as
// read and as encoded.
func (b *batch) count(e *kv.Event) {
	b.bytes += eventSize(e)
	if need := 2 * (partBytes + int(e.Omitted)); e.Omitted > 0 && need > b.reading {
		b.bytes, b.reading = b.bytes+need-b.reading, need
	}
}

// take empties the batch.
func (b *batch) take() batch {
	taken := *b
	*b = batch{}
	return taken
}

// own returns the events, copied if they are less than a quarter of the shared slice. Otherwise a
// queue could pin far more memory than it counts.
func (b *batch) own() []kv.Event {
	if b.first >= 0 && len(b.events)*4 < b.of {
		return slices.Clone(b.events)
	}
	return b.events
}
