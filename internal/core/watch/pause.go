package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// pause stops a watch until its stream has room. This is the hub's backpressure: the watch reads
// its events from the history later, except for those in the stream's overflow.
func (h *Hub) pause(w *watch) {
	h.detach(w)
	w.state = paused
	w.stream.paused = append(w.stream.paused, w)
}

// pauseAt pauses a watch that has its events up to after, although its reader is ahead.
func (h *Hub) pauseAt(w *watch, after kv.Revision) {
	pos := max(w.pos, after)
	h.pause(w)
	w.pos = pos
}

// TakeBack lets a stream that is not read cost positions instead of a queue. queue has all its
// deliveries that the receiver has not taken. The receiver drops those from index keep on, and
// reports them to Consumed. If there are any, the stream gets nothing until Granted, and its
// watches then read these events from the history.
func (h *Hub) TakeBack(on StreamID, queue []Delivery) (keep int) {
	s, keep := h.streams[on], len(queue)
	isUnderway := func(d Delivery) bool { return d.Stream == on }
	if s == nil || slices.ContainsFunc(h.effects.Deliveries, isUnderway) {
		return keep
	}
	for ; keep > 0; keep-- {
		resp := &queue[keep-1].Response
		w := s.watches[resp.ID]
		if len(resp.Events) == 0 || w == nil || w.state == unsynced {
			break // a progress or an end vouches for what is before it, and a catch-up is running
		}
		if w.state == synced {
			h.pause(w)
		}
		w.pos = resp.Events[0].KV.ModRevision - 1
		for _, p := range s.progress {
			p.waiting = append(p.waiting, w)
		}
		s.starved, s.overflow = true, overflow{}
	}
	return keep
}

// overflow is a batch of a catch-up that did not fit into a stream's queue for all its watches.
// The others get it as the queue drains. Without it, thousands of watches of one range would read
// the same history again for each few that fit.
type overflow struct {
	// watches are paused or have ended. events has all that they lack up to and including upTo.
	watches []*watch
	events  []kv.Event
	upTo    kv.Revision
}

// keepOverflow keeps a batch for the watches that it has paused. To bound the memory, a stream
// keeps one batch of limited size, and none while the node's queues are full.
func (h *Hub) keepOverflow(watches []*watch, events []kv.Event, bytes int, upTo kv.Revision) {
	if b := &h.cfg.Bounds; bytes > b.QueueBytesMax || h.load.QueueBytes >= b.AllBytesMax {
		return
	}
	keepsNone := func(w *watch) bool {
		return len(w.stream.overflow.watches) > 0 || w.stream.starved
	}
	for _, w := range slices.DeleteFunc(watches, keepsNone) {
		o := &w.stream.overflow
		*o = overflow{append(o.watches, w), events, upTo}
	}
}

// sendOverflow sends a stream's overflow until none is left or the queue is full.
func (h *Hub) sendOverflow(s *stream) {
	for o := &s.overflow; len(o.watches) > 0; o.watches = o.watches[1:] {
		w := o.watches[0]
		if w.state == ended {
			continue
		}
		var b batch
		for i := range o.events {
			if e := &o.events[i]; w.wants(e) && w.req.Contains(e.KV.Key) {
				b.add(o.events, i)
			}
		}
		if !h.send(w, b, o.upTo) {
			return
		}
		w.pos = o.upTo
	}
	s.overflow = overflow{}
	h.answerProgress()
}

// canResume reports whether a stream has paused watches, and half of its queue is free.
func (h *Hub) canResume(s *stream) bool {
	return len(s.paused) > 0 && !s.ended && s.bytes <= h.cfg.Bounds.QueueBytesMax/2 && h.hasRoom(s)
}

// resume lets the paused watches of streams with room catch up, one batch of a stream at a time.
// If all resumed at once, the first few would fill the queue and the rest be paused again.
func (h *Hub) resume() {
	isUnsynced := func(w *watch) bool { return w.state == unsynced }
	h.resuming = slices.DeleteFunc(h.resuming, func(s *stream) bool {
		if len(s.overflow.watches) > 0 {
			h.sendOverflow(s) // if some is left, the queue is full and no watch resumes
		}
		for h.canResume(s) && !slices.ContainsFunc(s.resumed, isUnsynced) {
			n := min(len(s.paused), h.cfg.Bounds.PassWatchesMax)
			s.resumed = slices.Clone(s.paused[:n])
			clear(s.paused[:n])
			s.paused = s.paused[n:]
			for _, w := range s.resumed {
				if w.state == paused {
					h.awaitRevision(w)
				}
			}
		}
		s.resuming = h.canResume(s)
		return !s.resuming
	})
}
