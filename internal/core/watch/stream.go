package watch

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// stream is a client's watches, whose events share a queue.
type stream struct {
	tenant  *tenant
	id      StreamID
	watches map[kv.WatchID]*watch
	// list has the same watches, in an order that is the same in every simulated run.
	list []*watch
	// starved is set from a refusal by Config.Reserve, or from TakeBack, until Granted.
	ended, starved bool
	// shares is set by ShareEvents.
	shares bool
	// bytes is the number of bytes that are delivered and not consumed.
	bytes int
	// batched is the size of the events that dispatch has collected for the stream, and not sent.
	batched int
	// paused are the watches that wait for room, oldest first. Some may have ended. resumed are
	// those that were resumed last, and resuming is true while the stream is in Hub.resuming.
	paused, resumed []*watch
	resuming        bool
	overflow        overflow
	// progress are the unanswered progress requests, in order.
	progress []*progress
	// burstUntil is burstTime after the last of its new watches that had to catch up.
	burstUntil wire.Instant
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
	// unsynced: the watch waits for the current revision, or is in a catch-up.
	unsynced state = iota
	// synced: the watch gets its events from its group.
	synced
	// paused: the watch waits for room in its stream's queue. etcd calls it a victim.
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
	// begun is true once pos is known. The watch needs no more events up to pos, nor up to that of
	// its reader: see position.
	begun bool
	pos   kv.Revision
	// syncedAt is the revision from which the watch may join its group.
	syncedAt kv.Revision
	// reader is that of its group or its running catch-up, or nil.
	reader *reader
	batch  batch
	// received counts the bytes of its events for catchUp.split.
	received int
}

// wants reports whether the watch gets an event of its range.
func (w *watch) wants(e *kv.Event) bool {
	filtered := w.req.NoPut
	if e.Deleted {
		filtered = w.req.NoDelete
	}
	return !filtered && e.KV.ModRevision > w.pos
}

// position returns the revision up to which the watch has its events.
func (w *watch) position() kv.Revision {
	if w.reader != nil {
		return max(w.pos, w.reader.pos)
	}
	return w.pos
}

// from returns the revision after which a catch-up reads for the watch. Unlike pos, it is never in
// the future, unless the watch is leaderless.
func (w *watch) from() kv.Revision { return min(w.pos, w.syncedAt) }

// target returns the revision that the watch has to catch up to.
func (w *watch) target() kv.Revision {
	target := w.syncedAt
	if target == neverSynced {
		target = 0
	}
	for _, p := range w.stream.progress {
		target = max(target, p.at)
	}
	return target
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
// does, unless the stream is starved.
func (h *Hub) hasRoom(s *stream) bool {
	b := &h.cfg.Bounds
	full := s.bytes >= b.QueueBytesMax || h.load.QueueBytes >= b.AllBytesMax
	return !s.starved && (s.bytes <= b.ReportBytes() || !full)
}

// deliver appends a response to its stream's queue.
func (h *Hub) deliver(s *stream, d Delivery) {
	if s.ended {
		return
	}
	d.Bytes += responseBytes
	s.bytes += d.Bytes
	h.load.QueueBytes += d.Bytes
	h.load.Events += uint64(len(d.Response.Events))
	d.Stream = s.id
	h.effects.Deliveries = append(h.effects.Deliveries, d)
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
	reserved := b.memory(w.stream.shares && w.state == synced) + responseBytes
	if s := w.stream; h.cfg.Reserve != nil && !h.cfg.Reserve(s.id, reserved) {
		s.starved, s.overflow = true, overflow{}
		return false
	}
	h.deliver(w.stream, Delivery{
		Response: kv.WatchResponse{ID: w.id, Revision: upTo, Events: b.own()},
		Bytes:    b.bytes, Reserved: reserved, Omits: b.reading > 0,
	})
	w.received += b.bytes
	return true
}

// endCompacted ends a watch whose events are compacted.
func (h *Hub) endCompacted(w *watch, floor kv.Revision) {
	h.deliver(w.stream, Delivery{Response: kv.WatchResponse{ID: w.id, Compacted: floor}})
	h.drop(w)
}

// hasMany reports whether the stream has so many watches that a new one is likely part of a burst.
func (s *stream) hasMany() bool { return len(s.watches) > groupNarrowMax }
