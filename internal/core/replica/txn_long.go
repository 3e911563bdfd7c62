package replica

import (
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// longTxns are the transactions that may write, and that read too many keys for one part: they
// compare, count or delete large ranges, or delete the keys of a lease. They are evaluated one
// after the other, each in parts, while the replica goes on with other requests.
//
// The keys of the first one must not change between its parts. So it begins only when they are
// not locked and no write to them is in flight, and later writes and locks wait for it.
type longTxns struct {
	txns []*pendingTxn
	// progress and keys are those of the first one; see firstKeys.
	progress mvcc.Progress
	keys     *lockSet
	// between tells that none is the first for now: those that have waited have their turn.
	between bool
	// trial is for the part of any transaction that tells whether it is long.
	trial mvcc.Progress
}

func (l *longTxns) hasFirst() bool { return len(l.txns) > 0 && !l.between }

// firstKeys returns the keys of the first long transaction.
func (l *longTxns) firstKeys() *lockSet {
	if req := l.txns[0].req; l.keys == nil {
		reads, writes := mvcc.Footprint(req)
		if mvcc.HasRevision(req) {
			reads = mvcc.Spans(req) // with the reads of the past
		}
		l.keys = lockSetOf(reads, writes)
	}
	return l.keys
}

// blocks reports whether a transaction may write a key of the first long one.
func (l *longTxns) blocks(req *kv.TxnRequest) bool {
	if !l.hasFirst() {
		return false
	}
	_, writes := mvcc.Footprint(req)
	return slices.ContainsFunc(writes, l.firstKeys().all.Overlaps)
}

// conflicts reports whether locks have to wait for the first long transaction.
func (l *longTxns) conflicts(want *lockSet) bool {
	return l.hasFirst() && l.firstKeys().conflicts(want)
}

// hasWork reports whether a part of a long transaction can be evaluated.
func (q *queue) hasWork() bool {
	if !q.long.hasFirst() || !q.mayEvaluate() {
		return false
	}
	if q.long.progress.Begun() {
		return true // writes to its keys have waited since
	}
	return !slices.ContainsFunc(q.long.firstKeys().all, func(span kv.Range) bool {
		_, inFlight := q.overlay.LastOverlap(span, mvcc.AllProposals)
		return inFlight
	})
}

// work evaluates a part of the first long transaction, and reports whether it could.
func (q *queue) work(now wire.Instant, out *Output) bool {
	if !q.hasWork() {
		return false
	}
	it := q.long.txns[0]
	if !q.long.progress.Begun() && q.locks.blocksTxn(it.req) { // since it was not the first
		q.blocked = append(q.blocked, it)
		q.nextLong(now, out)
		return true
	}
	eval, err := q.evaluatePart(it, &q.long.progress)
	if !errors.Is(err, mvcc.ErrUnfinished) {
		q.accept(it, eval, err, out)
		q.nextLong(now, out)
	}
	return true
}

// expireLong refuses the first long transaction if its sender is about to time out.
func (q *queue) expireLong(now wire.Instant, out *Output) {
	for q.long.hasFirst() && q.expires(now, q.long.txns[0].since) {
		q.release(q.long.txns[0])
		q.fail(q.long.txns[0].origin, kv.ErrTimeout, out)
		q.nextLong(now, out)
	}
}

// nextLong removes the first long transaction, and goes on with the requests that have waited
// for it. They come before the next long one, or a series of these would keep them waiting.
func (q *queue) nextLong(now wire.Instant, out *Output) {
	q.long = longTxns{txns: slices.Delete(q.long.txns, 0, 1), between: true}
	q.locks.retryBlocked(now, out)
	q.long.between = false
}

// takeLong removes and returns all long transactions.
func (q *queue) takeLong() []*pendingTxn {
	txns := q.long.txns
	q.long = longTxns{}
	q.locks.retryDue = q.locks.retryDue || len(txns) > 0
	return txns
}
