package replica

import (
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/mvcc"
	"github.com/miruvor/miruvor/internal/wire"
)

// longTxns are the transactions that may write, and that read too many keys for one part: they
// compare, count or delete large ranges. They are evaluated one after the other, each in
// parts, while the replica goes on with other requests.
//
// The keys of the first one must not change between its parts. So it begins only when no write
// to them is in flight, later writes to them wait for it, and it begins anew after a transaction
// over several shards has locked them.
type longTxns struct {
	txns []*pendingTxn
	// progress and keys are those of the first one; see firstKeys.
	progress mvcc.Progress
	keys     keyRanges
	// trial is for the part of any transaction that tells whether it is long.
	trial mvcc.Progress
}

// blocks reports whether a transaction may write a key of the first long one.
func (l *longTxns) blocks(req *kv.TxnRequest) bool {
	if len(l.txns) == 0 {
		return false
	}
	_, writes := mvcc.Footprint(req)
	return slices.ContainsFunc(writes, l.firstKeys().overlapOne)
}

// firstKeys returns the keys of the first long transaction.
func (l *longTxns) firstKeys() keyRanges {
	if l.keys == nil {
		l.keys = newKeyRanges(mvcc.Spans(l.txns[0].req))
	}
	return l.keys
}

// hasWork reports whether a part of a long transaction can be evaluated.
func (q *queue) hasWork() bool {
	if len(q.long.txns) == 0 || !q.mayEvaluate() {
		return false
	}
	return !slices.ContainsFunc(q.long.firstKeys(), func(span kv.Range) bool {
		_, inFlight := q.overlay.LastOverlap(span, kv.RevisionMax)
		return inFlight
	})
}

// work evaluates a part of the first long transaction, and reports whether it could.
func (q *queue) work(out *Output) bool {
	if !q.hasWork() {
		return false
	}
	it := q.long.txns[0]
	if q.yieldToLocks(out) {
		return true
	}
	eval, err := q.evaluatePart(it, &q.long.progress)
	if !errors.Is(err, mvcc.ErrUnfinished) {
		q.accept(it, eval, err, out)
		q.nextLong(out)
	}
	return true
}

// yieldToLocks makes the first long transaction wait like any other if its keys are locked.
// It reports whether they are.
func (q *queue) yieldToLocks(out *Output) bool {
	if len(q.long.txns) == 0 || !q.locks.blocksTxn(q.long.txns[0].req) {
		return false
	}
	q.blocked = slices.Insert(q.blocked, 0, q.long.txns[0])
	q.nextLong(out)
	return true
}

// expireLong refuses the first long transaction if its sender is about to time out.
func (q *queue) expireLong(now wire.Instant, out *Output) {
	for len(q.long.txns) > 0 && q.expires(now, q.long.txns[0].since) {
		q.release(q.long.txns[0])
		q.fail(q.long.txns[0].origin, kv.ErrTimeout, out)
		q.nextLong(out)
	}
}

// nextLong removes the first long transaction, and evaluates those that have waited for it.
// They come before the next long one, or a series of these would keep them waiting.
func (q *queue) nextLong(out *Output) {
	rest := q.long.txns[1:]
	q.long = longTxns{}
	q.unblock()
	q.evaluate(out)
	q.long = longTxns{txns: slices.Concat(rest, q.long.txns)}
}

// restartLong makes all long transactions arrive again.
func (q *queue) restartLong() {
	q.unblock()
	q.arrived, q.long = slices.Concat(q.long.txns, q.arrived), longTxns{}
}
