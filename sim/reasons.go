package sim

import (
	"errors"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
)

// reasons are the errors with which a valid request may end. The checkers verify those
// that depend on the data.
var reasons = []error{
	kv.ErrUncertain, kv.ErrTimeout, kv.ErrNoLeader, kv.ErrConflict,
	kv.ErrFutureRevision, kv.ErrCompacted, kv.ErrLeaseNotFound, kv.ErrKeyNotFound,
}

// checkReason checks that an operation failed for a possible reason. No request is
// malformed, or too large but for its own bound. Too many are pending only after a fault, and the
// outcome of a read is never uncertain, unless the answer was lost on its way to the client.
func (c *tenant) checkReason(op *Op) {
	switch {
	case op.Err == nil, op.Err == errGaveUp, op.Err == errConnection, op.exceedsOwnBound():
		return
	case errors.Is(op.Err, kv.ErrLeaseExists) && c.cfg.Recover: // its clients use IDs again
		return
	case errors.Is(op.Err, kv.ErrTooManyRequests) && !c.calm:
		return
	case errors.Is(op.Err, kv.ErrNotReady) && op.Record != nil:
		return // not all nodes are connected yet
	case errors.Is(op.Err, kv.ErrTenantNotFound) && c.leaving,
		errors.Is(op.Err, kv.ErrNoSpace) && c.id.IsTenant():
		return
	case errors.Is(op.Err, kv.ErrUncertain) && !op.changes():
		c.failf("uncertain of what changes nothing: %v", op)
	}
	for _, reason := range reasons {
		if errors.Is(op.Err, reason) {
			return
		}
	}
	c.failf("an error without a reason: %v", op)
}

func (o *Op) exceedsOwnBound() bool {
	return o.Txn != nil && o.Txn.BytesMax > 0 && errors.Is(o.Err, kv.ErrTooLarge)
}

// changes reports whether an operation may have effects that a retry would repeat.
func (o *Op) changes() bool {
	switch {
	case o.Txn != nil:
		return !mvcc.ReadOnly(o.Txn) || o.BumpTo != 0
	case o.Lease != nil:
		return o.Lease.Request.Once()
	case o.Alarm != nil:
		return o.Alarm.Request.Once()
	case o.Record != nil:
		return o.Record.Request.Once()
	}
	return o.Compact != nil
}
