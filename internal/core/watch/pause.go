package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// pause stops a watch until its stream has room. This is the hub's backpressure: it keeps no events
// for the watch, which reads them from the history later.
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

// canResume reports whether a stream has paused watches, and half of its queue is free.
func (h *Hub) canResume(s *stream) bool {
	return len(s.paused) > 0 && !s.ended && s.bytes <= h.cfg.Bounds.QueueBytesMax/2 && h.hasRoom(s)
}

// resume lets the paused watches of streams with room catch up, one batch of a stream at a time.
// If all resumed at once, the first few would fill the queue and the rest be paused again.
func (h *Hub) resume() {
	isUnsynced := func(w *watch) bool { return w.state == unsynced }
	h.resuming = slices.DeleteFunc(h.resuming, func(s *stream) bool {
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
