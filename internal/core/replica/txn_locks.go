package replica

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// locks has the locks that transactions over several shards hold here and, if this is a
// transaction's primary shard, its outcome. Both are replicated. Fields that only a leader
// uses are reset at the end of its term.
//
//	Prepare ──> locked ──applied──> answered ──Decide (primary), Resolve (others)──> released
//	                                              └──> outcome ──confirmed, a while──> deleted
type locks struct {
	noops
	*group
	queue     *queue
	reads     *reads
	prepares  *prepares
	clearings *clearings
	txns      map[wire.TxnID]*txnLocks
	// order has the same transactions in the order of their arrival.
	order []*txnLocks
	// retryDue means that blocked requests should be tried again: locks were released, or a
	// long transaction, a waiting Prepare or a range that is being cleared is out of the way.
	retryDue bool
}

// txnLocks are the locks of one transaction.
type txnLocks struct {
	prepareRecord
	// set caches the result of lockSet.
	set *lockSet
	// prepareIndex is the index of its prepare entry, 0 until that is applied.
	prepareIndex uint64
	// unproposed means that the prepare entry waits for earlier writes: see proposeDue.
	unproposed bool
	// since is when this leader last heard from the coordinator, and lockedAt when it gave the
	// locks; 0 for never.
	since, lockedAt wire.Instant
	// silence is how long the leaders have waited for the coordinator. Followers know it too, so
	// that the next leader waits only for the rest of the time.
	silence wire.Instant
	// preparing is the Prepare that is not answered yet.
	preparing *preparing
	// deciding means that a commit or an abort is proposed. waiting are answered once
	// it is applied.
	deciding bool
	waiting  []Origin
	// deposits has the ID of each of its values, zero unless this leader had it as a deposit.
	deposits []wire.TxnID
	// clear is set once a committed transaction deletes the locked range in parts.
	clear *rangeClear
	// asked is when the primary shard was last asked for the outcome.
	asked wire.Instant
	// transfer is added to abortAfter: see wire.Prepare.LongBytes.
	transfer wire.Instant
}

// load reads the locks from the engine.
func (l *locks) load() error {
	l.txns, l.order, l.retryDue = map[wire.TxnID]*txnLocks{}, nil, true
	err := l.eachRecord(keyspace.KindPrepare, func(_, value []byte) error {
		in := recordReader{rest: value}
		index := in.number()
		rec, err := decodePrepare(in.rest)
		if err == nil {
			l.add(&txnLocks{prepareRecord: *rec, prepareIndex: index})
		}
		return err
	})
	slices.SortFunc(l.order, func(a, b *txnLocks) int {
		return int(a.prepareIndex) - int(b.prepareIndex)
	})
	return err
}

func txnKey(shard kv.ShardID, kind keyspace.Kind, id wire.TxnID) []byte {
	return keyspace.TxnKey(nil, shard, kind, id.Node, id.Seq)
}

func (l *locks) add(h *txnLocks) {
	l.txns[h.txn] = h
	l.order = append(l.order, h)
}

// release removes a transaction's locks.
func (l *locks) release(h *txnLocks) {
	delete(l.txns, h.txn)
	l.order = slices.DeleteFunc(l.order, func(o *txnLocks) bool { return o == h })
	l.retryDue = true
}

// conflict reports whether a transaction that passes counts has locks that conflict with want.
func (l *locks) conflict(want *lockSet, counts func(*txnLocks) bool) bool {
	return slices.ContainsFunc(l.order, func(h *txnLocks) bool {
		return h.lockSet().conflicts(want) && counts(h)
	})
}

// ended reports whether a commit or an abort is proposed or applied.
func (h *txnLocks) ended() bool { return h.deciding || h.clear != nil }

func (h *txnLocks) lockSet() *lockSet {
	if h.set == nil {
		h.set = newLockSet(h.locks)
	}
	return h.set
}

// lowest returns the revision up to which no transaction with locks here can still
// commit, RevisionMax if there are none.
func (l *locks) lowest() kv.Revision {
	lowest := kv.RevisionMax
	for _, h := range l.order {
		lowest = min(lowest, h.lower)
	}
	return lowest
}

// blocksRead reports whether a read at a revision must wait for a transaction that may
// commit at or below it. Reads don't wait for a range that is being cleared: they know
// it to be empty.
func (l *locks) blocksRead(spans []kv.Range, at kv.Revision) bool {
	mayCommit := func(h *txnLocks) bool { return h.lower < at && h.clear == nil }
	return slices.ContainsFunc(l.order, mayCommit) &&
		l.conflict(lockSetOf(slices.Clone(spans), nil), mayCommit)
}

// blocksTxn reports whether a transaction of this shard must wait for the locks of one
// over several shards. In a range that is being cleared only puts wait, until their
// keys are deleted.
func (l *locks) blocksTxn(req *kv.TxnRequest) bool {
	if len(l.order) == 0 {
		return false
	}
	want := lockSetOf(mvcc.Footprint(req))
	return l.conflict(want, func(h *txnLocks) bool {
		return h.clear == nil || !l.clearings.admits(h, req)
	})
}

// committed gives released locks to waiting requests.
func (l *locks) committed(now wire.Instant, out *Output) { l.unblock(now, out) }

// unblock retries the blocked requests, if that is due.
func (l *locks) unblock(now wire.Instant, out *Output) {
	if l.retryDue {
		l.retryBlocked(now, out)
	}
}

// hasWork reports whether Prepares wait that may have had one ahead which has left.
func (l *locks) hasWork() bool { return l.retryDue && len(l.prepares.waiting) > 0 }

// work tries the blocked requests again, once for all Prepares that have left since the last pass.
func (l *locks) work(now wire.Instant, out *Output) bool {
	if !l.hasWork() {
		return false
	}
	l.retryBlocked(now, out)
	return true
}

// retryBlocked tries all requests again that wait for locks or for a long transaction.
func (l *locks) retryBlocked(now wire.Instant, out *Output) {
	l.retryDue = false
	l.queue.unblock()
	l.reads.unblock(now, out)
	l.queue.evaluate(out)
	l.prepares.retryWaiters(now, out)
}

// stepDown drops the locks that are only proposed. They may come back through the log.
func (l *locks) stepDown(out *Output) {
	for _, h := range slices.Clone(l.order) {
		for _, asker := range h.waiting {
			l.refuse(asker, out)
		}
		if h.preparing != nil {
			l.refuse(h.preparing.origin, out)
		}
		h.preparing, h.waiting, h.deciding, h.since, h.asked = nil, nil, false, 0, 0
		if h.clear != nil {
			h.clear.rewind()
		}
		if h.prepareIndex == 0 {
			l.release(h)
		}
	}
}

func (l *locks) pending() bool { return len(l.order) > 0 }

// clearsAny reports whether one of the keys is in a range that is being deleted.
func (l *locks) clearsAny(keys [][]byte) bool {
	return slices.ContainsFunc(l.cleared(), func(c mvcc.Cleared) bool {
		return slices.ContainsFunc(keys, c.Contains)
	})
}

// blocksPast reports whether a transaction may still write at a past revision that g
// reads.
func (l *locks) blocksPast(g *wire.MultiRead) bool {
	return len(l.order) > 0 && l.blocksRead(pastSpans(g), g.At)
}

// cleared returns the ranges that are being deleted: reads find them empty, except for
// keys put there since.
func (l *locks) cleared() []mvcc.Cleared {
	var list []mvcc.Cleared
	for _, h := range l.order {
		if c := h.clear; c != nil {
			for _, r := range c.ranges {
				list = append(list, mvcc.Cleared{Range: r.Range, Revision: c.rev, Put: c.put})
			}
		}
	}
	return list
}
