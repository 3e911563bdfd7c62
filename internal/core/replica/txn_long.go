package replica

import (
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A long transaction is one that may write, and did not finish in its first part. Long
// transactions resume one after the other, a part in each time slice, while the queue goes on.
//
// The first one holds its keys, so that they don't change between its parts: later writes and
// locks wait for it. It begins once no earlier write to them is in flight.

// suspend adds a long transaction. It keeps its first part if the keys are stable already.
func (q *queue) suspend(it *pendingTxn) {
	it.origin.Timer.Enter(wire.StageEngine)
	q.long = append(q.long, it)
	if len(q.long) == 1 {
		q.hold()
	}
	if len(q.long) > 1 || q.heldInFlight() {
		it.progress = mvcc.Progress{}
	}
}

// hold makes the first long transaction hold its keys.
func (q *queue) hold() {
	req := q.long[0].req
	reads, writes := mvcc.Footprint(req)
	if mvcc.HasRevision(req) {
		reads = mvcc.Spans(req) // with the reads of the past
	}
	q.held = lockSetOf(reads, writes)
}

// heldInFlight reports whether a write to a held key is in flight.
func (q *queue) heldInFlight() bool {
	return slices.ContainsFunc(q.held.all, func(span kv.Range) bool {
		_, inFlight := q.overlay.LastOverlap(span, mvcc.AllProposals)
		return inFlight
	})
}

// writesHeld reports whether a transaction may write a held key.
func (q *queue) writesHeld(req *kv.TxnRequest) bool {
	if q.held == nil {
		return false
	}
	_, writes := mvcc.Footprint(req)
	return slices.ContainsFunc(writes, q.held.all.Overlaps)
}

// holdsAgainst reports whether locks conflict with the held keys.
func (q *queue) holdsAgainst(want *lockSet) bool { return q.held != nil && q.held.conflicts(want) }

func (q *queue) canResume() bool {
	return q.held != nil && q.mayEvaluate() && (q.long[0].progress.Begun() || !q.heldInFlight())
}

// resume evaluates the next part of the first long transaction.
func (q *queue) resume(now wire.Instant, out *Output) {
	it := q.long[0]
	if !it.progress.Begun() && q.locks.blocksTxn(it.req) { // locked before it held its keys
		q.blocked = append(q.blocked, it)
		q.nextLong(now, out)
		return
	}
	if eval, err := q.evaluatePart(it); !errors.Is(err, mvcc.ErrUnfinished) {
		q.accept(it, eval, err, out)
		q.nextLong(now, out)
	}
}

// nextLong removes the first long transaction. The requests that waited for it run before the
// next one holds its keys, or a series of long transactions would starve them.
func (q *queue) nextLong(now wire.Instant, out *Output) {
	q.held = nil
	q.locks.retryBlocked(now, out)
	if q.long = slices.Delete(q.long, 0, 1); len(q.long) > 0 {
		q.hold()
	}
}

// takeLong removes and returns all long transactions. They lose their progress.
func (q *queue) takeLong() []*pendingTxn {
	txns := q.long
	if len(txns) > 0 {
		txns[0].progress, q.locks.retryDue = mvcc.Progress{}, true
	}
	q.long, q.held = nil, nil
	return txns
}
