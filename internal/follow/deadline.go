package follow

import (
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// promotionMax is the time after which a promotion is called off, since nobody may be able to
// write meanwhile.
const promotionMax = 30 * time.Second

// noteQuiet takes note of a record that was current at a time or later.
func (s *Store) noteQuiet(r *record, at time.Time) {
	if r != nil && r.state() != kv.Promoting {
		s.quietAt.Store(&at)
	}
}

// isInTime reports whether this node's own clock proves that the current promotion began less than
// promotionMax ago. A node that has started since has no such proof. Only with it may a node raise
// the fence: an operator may have disarmed that, and gone on with the source.
func (s *Store) isInTime() bool {
	at := s.quietAt.Load()
	// The monotonic clock may stand still while a machine is suspended.
	return at != nil && max(s.since(*at), s.since(at.Round(0))) < promotionMax
}

// isOverdue reports whether a promotion is to be called off. Without a proof it goes by the stored
// deadline. That is from another clock, so the node waits at most promotionMax for it.
func (d *driver) isOverdue(r *record) bool {
	if d.promotion != r.Fence {
		d.promotion, d.promotionAt = r.Fence, d.cfg.Runtime.Now()
	}
	return r.state() == kv.Promoting && !r.Forced && !d.isInTime() &&
		(d.since(r.Deadline) > 0 || d.since(d.promotionAt) > promotionMax)
}

var errDisarmed = kv.Invalid("somebody has disarmed the fence at the source")

// checkMayRaise returns kv.ErrInvalid unless the node may raise a fence that does not stand.
func (d *driver) checkMayRaise(f fenceID) error {
	switch {
	case d.raised == f:
		return errDisarmed
	case !d.isInTime():
		return kv.Invalid("it was interrupted, and the source is not fenced")
	}
	return nil
}
