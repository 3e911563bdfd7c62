package sim

import (
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// In a run without faults an operation takes no longer than promptMax, so none can wait for an
// election, or for locks to time out. promptSlow holds if some messages are slow, and promptMoving
// while a leadership moves to its preferred node: requests lost with the old leader time out first.
const (
	promptMax    = 750 * time.Millisecond
	promptSlow   = 1500 * time.Millisecond
	promptMoving = 4 * time.Second
)

// checkPrompt checks that an operation succeeded in time, in a run without faults.
func (c *tenant) checkPrompt(op *Op) {
	if !c.calm || c.leaving {
		return
	}
	moving := c.probe.moved(op.Asked - Time(time.Second))
	if op.Err != nil && !mayRefuse(op, moving) {
		c.failf("nothing was wrong, but: %v", op)
	}
	limit := promptMax
	if moving {
		limit = promptMoving
	} else if c.cfg.Net.Slow > 0 || op.Asked < c.slowUntil {
		limit = promptSlow
	}
	if took := time.Duration(op.Answered - op.Asked); took > limit {
		c.failf("nothing was wrong, but it took %v: %v", took, op)
	}
}

// mayRefuse reports whether an operation may fail in a healthy cluster: requests about
// leases, alarms and compactions are not retried while leaders move.
func mayRefuse(op *Op, moving bool) bool {
	if op.Record != nil { // somebody else replaced it, or not all nodes are connected yet
		return errors.Is(op.Err, kv.ErrConflict) || errors.Is(op.Err, kv.ErrNotReady) || moving
	}
	return errors.Is(op.Err, kv.ErrFutureRevision) || errors.Is(op.Err, kv.ErrCompacted) ||
		errors.Is(op.Err, kv.ErrLeaseNotFound) || errors.Is(op.Err, kv.ErrKeyNotFound) ||
		errors.Is(op.Err, kv.ErrNoSpace) || op.exceedsOwnBound() ||
		moving && op.Txn == nil && op.Range == nil && errors.Is(op.Err, kv.ErrUncertain)
}

// excused reports whether the outcome of a write is unknown because a leader moved,
// which happens in healthy clusters too.
func (c *cluster) excused(op *Op) bool {
	return errors.Is(op.Err, kv.ErrUncertain) && op.changes() &&
		c.probe.moved(op.Asked-Time(c.cfg.stretch(time.Second)))
}

// moved reports whether any shard got a new leader since.
func (p *probe) moved(since Time) bool {
	for _, at := range p.reigns {
		if at >= since {
			return true
		}
	}
	return false
}
