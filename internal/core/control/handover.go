package control

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// handover lets the revocations that clients wait for end before a planned transfer of the
// leadership. Otherwise their outcome is uncertain, and a client that tries again is told that
// its lease does not exist.
type handover struct {
	// The transfer has been wanted from since until askedAt. Both are 0 if it never was.
	since, askedAt wire.Instant
}

const (
	// handoverWait is how long a transfer waits at most: a shard of the lease may be down.
	handoverWait = timing.Commit / 4
	// handoverGap is the time without a question after which the transfer is no longer wanted.
	handoverGap = wire.Instant(200 * time.Millisecond)
)

// isWanted reports whether a transfer waits. New revocations then have to try again.
func (h *handover) isWanted(now wire.Instant) bool {
	return h.askedAt != 0 && now < h.askedAt+handoverGap
}

// mayHandOver reports whether a transfer may begin. It is asked at each tick until then.
func (l *lessor) mayHandOver(now wire.Instant) bool {
	h := &l.handover
	if !h.isWanted(now) {
		h.since = now
	}
	if h.askedAt = now; now >= h.since+l.plane.cfg.Timers.Of(handoverWait) {
		return true
	}
	for _, e := range l.ending {
		if e.revoker.req != nil {
			return false
		}
	}
	return true
}
