package watch

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// pausedWatches are the watches of a stream that wait for room in its queue. They resume in turns
// of about as many as the queue takes: the others would only be paused again.
type pausedWatches struct {
	// waiting is in the order in which they were paused. Some may have ended.
	waiting []*watch
	// turn has the watches of the last turn that may still be catching up, and began is its time.
	turn  []*watch
	began wire.Instant
	// count is the size of the last turn. filled tells that a watch was paused since.
	count  int
	filled bool
	// listed tells that the stream is in Hub.resuming.
	listed bool
}

// turnMax is how long a turn may delay the next: its watches may be far behind, or their shard
// unavailable.
const turnMax = wire.Instant(50 * time.Millisecond)

// pause stops a watch until its stream has room.
func (h *Hub) pause(w *watch) {
	h.detach(w)
	w.state = paused
	p := &w.stream.paused
	p.waiting, p.filled = append(p.waiting, w), true
}

// pauseAt pauses a watch that has its events up to after, although its reader is ahead.
func (h *Hub) pauseAt(w *watch, after kv.Revision) {
	pos := max(w.pos, after)
	h.pause(w)
	w.pos = pos
}

// canResume reports whether a stream has paused watches, and half of its queue is free.
func (h *Hub) canResume(s *stream) bool {
	return len(s.paused.waiting) > 0 && !s.ended &&
		s.bytes <= h.cfg.Bounds.QueueBytesMax/2 && h.hasRoom(s)
}

// awaitTurns makes Process resume the paused watches of a stream while it has room.
func (h *Hub) awaitTurns(s *stream) {
	if !s.paused.listed && h.canResume(s) {
		s.paused.listed, h.resuming = true, append(h.resuming, s)
	}
}

// resume begins the turns that are due.
func (h *Hub) resume() {
	h.resuming = slices.DeleteFunc(h.resuming, func(s *stream) bool {
		for p := &s.paused; h.canResume(s) && (p.isTurnOver() || h.now >= p.began+turnMax); {
			h.beginTurn(p)
		}
		s.paused.listed = h.canResume(s)
		return !s.paused.listed
	})
}

// isTurnOver reports whether no watch of the last turn is catching up any more.
func (p *pausedWatches) isTurnOver() bool {
	for ; len(p.turn) > 0; p.turn = p.turn[1:] {
		if s := p.turn[0].state; s != synced && s != paused && s != ended {
			return false
		}
	}
	return true
}

// beginTurn lets the next watches catch up: half as many as in the last turn if that has filled the
// queue, otherwise twice as many.
func (h *Hub) beginTurn(p *pausedWatches) {
	if p.filled {
		p.count /= 2
	} else {
		p.count *= 2
	}
	p.count = min(max(p.count, h.cfg.Bounds.PassWatchesMax), len(p.waiting))
	p.turn, p.began, p.filled = slices.Clone(p.waiting[:p.count]), h.now, false
	clear(p.waiting[:p.count])
	p.waiting = p.waiting[p.count:]
	for _, w := range p.turn {
		if w.state == paused {
			h.awaitRevision(w)
		}
	}
}
