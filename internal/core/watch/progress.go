package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// progress is a progress request of a stream: it is answered when all the stream's
// watches have reached the revision that was current at the request.
type progress struct {
	// at is that revision, 0 before the oracle has answered.
	at kv.Revision
	// waiting are the watches that may not have reached it.
	waiting []*watch
}

// awaitProgress adds a progress request.
func (h *Hub) awaitProgress(s *stream) {
	p := &progress{waiting: slices.Clone(s.list)}
	if len(s.progress) == 0 {
		h.awaitingProgress = append(h.awaitingProgress, s)
	}
	s.progress = append(s.progress, p)
	s.tenant.waiting.progresses = append(s.tenant.waiting.progresses, p)
	h.tenants.needs(s.tenant)
}

// startProgress makes the readers of the watches advance to current.
func (h *Hub) startProgress(p *progress, current kv.Revision) {
	p.at = current
	for _, w := range p.waiting {
		if w.reader != nil {
			w.reader.advanceTo(current)
		}
	}
	h.answerProgress()
}

// answerProgress answers the requests whose watches have all reached their revision.
func (h *Hub) answerProgress() {
	h.awaitingProgress = slices.DeleteFunc(h.awaitingProgress, func(s *stream) bool {
		for len(s.progress) > 0 && s.progress[0].done() && h.hasRoom(s) {
			h.deliver(s, Delivery{Response: kv.WatchResponse{Revision: s.progress[0].at}})
			s.progress = s.progress[1:]
		}
		return len(s.progress) == 0
	})
}

// done reports whether all watches have reached the revision. Only TakeBack makes one go back.
func (p *progress) done() bool {
	for p.at != 0 && len(p.waiting) > 0 {
		w := p.waiting[len(p.waiting)-1]
		if w.state != ended && w.position() < p.at {
			return false
		}
		p.waiting = p.waiting[:len(p.waiting)-1]
	}
	return p.at != 0
}
