package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// stream is a client's watches, whose events share a queue.
type stream struct {
	id      StreamID
	watches map[kv.WatchID]*watch
	// list has the same watches, in an order that is the same in every simulated run.
	list  []*watch
	ended bool
	// bytes is the number of bytes that are delivered and not consumed.
	bytes int
	// batched is the size of the events that a group has collected for the stream, and not sent.
	batched int
	paused  pausedWatches
	// progress are the unanswered progress requests, in order.
	progress []*progress
}

func newStream(id StreamID) *stream {
	return &stream{id: id, watches: map[kv.WatchID]*watch{}}
}

func (s *stream) add(w *watch) {
	w.slot = len(s.list)
	s.watches[w.id], s.list = w, append(s.list, w)
}

func (s *stream) remove(w *watch) {
	delete(s.watches, w.id)
	last := len(s.list) - 1
	s.list[w.slot] = s.list[last]
	s.list[w.slot].slot = w.slot
	s.list[last] = nil
	s.list = s.list[:last]
}

// state says where a watch gets its events from.
type state uint8

const (
	// awaitingRevision: the oracle is asked for the current revision.
	awaitingRevision state = iota
	// queued and catchingUp: the watch is behind its group.
	queued
	catchingUp
	// synced: the watch gets its events from its group.
	synced
	// paused until its stream has room.
	paused
	ended
)

// watch is one watch of a stream.
type watch struct {
	id     kv.WatchID
	stream *stream
	// slot is the watch's index in the stream's list.
	slot int
	// number is the watch's number, in the order in which they were added.
	number uint64
	req    kv.WatchRequest
	state  state
	// begun says that pos is known. Events up to pos are not delivered any more. A
	// synced watch has the events up to its group's pos, too.
	begun bool
	pos   kv.Revision
	// syncedAt is the revision at which the watch may join its group.
	syncedAt kv.Revision
	density  density
	group    *group
	catchUp  *catchUp
	batch    batch
}

// wants reports whether an event matches the watch.
func (w *watch) wants(e *kv.Event) bool {
	filtered := w.req.NoPut
	if e.Deleted {
		filtered = w.req.NoDelete
	}
	return !filtered && e.KV.ModRevision > w.pos && w.req.Contains(e.KV.Key)
}

// position returns the revision up to which the watch has its events.
func (w *watch) position() kv.Revision {
	switch w.state {
	case synced:
		return max(w.pos, w.group.pos)
	case catchingUp:
		return max(w.pos, w.catchUp.pos)
	}
	return w.pos
}

// batch collects the events of one watch from a slice that watches share.
type batch struct {
	events []kv.Event
	// first is the index of the first event in the slice, -1 if events is a copy.
	first int
	bytes int
	// of is the length of the shared slice.
	of int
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
	b.bytes += eventSize(&all[i])
}

// take empties the batch.
func (b *batch) take() batch {
	taken := *b
	*b = batch{}
	return taken
}

// sparse decides when a batch gets a copy: if it has less than one in sparse events of
// the shared slice. A queue that kept large slices for one event each would use more
// memory than it counts.
const sparse = 4

// own returns the events, copied if most of the shared slice belongs to others.
func (b *batch) own() []kv.Event {
	if b.first >= 0 && len(b.events)*sparse < b.of {
		return slices.Clone(b.events)
	}
	return b.events
}

// responseBytes and eventBytes are the memory of a response and an event without keys
// and values.
const (
	responseBytes = 64
	eventBytes    = 128
)

func eventSize(e *kv.Event) int {
	n := eventBytes + len(e.KV.Key) + len(e.KV.Value)
	if e.Prev != nil {
		n += len(e.Prev.Key) + len(e.Prev.Value)
	}
	return n
}

// hasRoom reports whether a stream's queue takes another response. A nearly empty queue
// always does.
func (h *Hub) hasRoom(s *stream) bool {
	b := &h.cfg.Bounds
	full := s.bytes >= b.QueueBytesMax || h.load.QueueBytes >= b.AllBytesMax
	return s.bytes <= b.ReportBytes() || !full
}

// deliver appends a response to its stream's queue.
func (h *Hub) deliver(s *stream, resp kv.WatchResponse, bytes int) {
	if s.ended {
		return
	}
	bytes += responseBytes
	s.bytes += bytes
	h.load.QueueBytes += bytes
	h.load.Events += uint64(len(resp.Events))
	h.effects.Deliveries = append(h.effects.Deliveries, Delivery{s.id, resp, bytes})
}

// send delivers a batch of events up to upTo to a watch. It returns false, and delivers
// nothing, if the stream has no room.
func (h *Hub) send(w *watch, b batch, upTo kv.Revision) bool {
	if len(b.events) == 0 {
		return true
	}
	if !h.hasRoom(w.stream) {
		return false
	}
	resp := kv.WatchResponse{ID: w.id, Revision: upTo, Events: b.own()}
	h.deliver(w.stream, resp, b.bytes)
	return true
}

// endCompacted ends a watch whose events are compacted.
func (h *Hub) endCompacted(w *watch, floor kv.Revision) {
	h.deliver(w.stream, kv.WatchResponse{ID: w.id, Compacted: floor}, 0)
	h.drop(w)
}

// detach removes a watch from its group, or stops its catch-up.
func (h *Hub) detach(w *watch) {
	switch w.state {
	case synced:
		h.leave(w)
	case catchingUp:
		w.pos = w.position()
		h.endCatchUp(w)
	}
}
