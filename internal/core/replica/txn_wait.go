package replica

import (
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// waiter is a Prepare that waits for locks. It holds none here.
type waiter struct {
	origin Origin
	// since is the time of the coordinator's last message.
	since wire.Instant
	req   *wire.Prepare
	// locks are those of req that are not skipped. set has the same.
	locks []wire.Lock
	set   *lockSet
}

// find returns the waiter of a transaction, nil if there is none.
func (p *prepares) find(id wire.TxnID) *waiter {
	for _, w := range p.waiting {
		if w.req.Txn == id {
			return w
		}
	}
	return nil
}

// lockOrWait takes the locks of a Prepare, queues it, or refuses it. One without Wait holds locks
// in any shards, so it waits only for transactions that are decided. That can't deadlock.
func (p *prepares) lockOrWait(now wire.Instant, w *waiter, out *Output) {
	after := wire.TxnID{Node: w.req.Txn.Node, Seq: w.req.After}
	stays := func(h *txnLocks) bool { return h.clear != nil || !h.deciding && h.txn != after }
	inLine := func(ahead *waiter) bool { return ahead.set.conflicts(w.set) }
	// The line may be waiting for stuck locks too, so a batch then passes it.
	passes := w.req.Batch > 0 && p.skipStuck(now, w, stays)
	blocked := !passes && slices.ContainsFunc(p.waiting, inLine) ||
		p.queue.holdsAgainst(w.set) || p.locks.conflict(w.set, stays) ||
		p.locks.blocksPast(&w.req.MultiRead)
	switch {
	case p.IsOutdated(w.origin):
		p.answer(w.origin, &wire.Response{Code: wire.CodeWrongShard}, out)
	case len(p.locks.order) >= lockedTxnsMax:
		p.fail(w.origin, kv.ErrTooManyRequests, out)
	case blocked && !w.req.Wait:
		p.fail(w.origin, fmt.Errorf("%w: in shard %v", kv.ErrConflict, p.cfg.Shard), out)
	case blocked || p.locks.conflict(w.set, func(*txnLocks) bool { return true }),
		w.req.Batch > 0 && p.overtakes(w, stays):
		w.origin.Timer.Enter(wire.StageLocks)
		p.waiting = append(p.waiting, w)
	default:
		p.prepare(now, w, out)
	}
}

// overtakes reports whether a batch would block a transaction of this shard that waits for decided
// locks. Each batch comes before the last has released its locks, so that one would starve.
func (p *prepares) overtakes(w *waiter, stays func(*txnLocks) bool) bool {
	leaves := func(h *txnLocks) bool { return !stays(h) }
	return slices.ContainsFunc(p.queue.blocked, func(it *pendingTxn) bool {
		keys := lockSetOf(mvcc.Footprint(it.req))
		return keys.conflicts(w.set) && p.locks.conflict(keys, leaves)
	})
}

// stuckAfter is the age from which locks may stay for any time: their transaction is slow, or
// needs a node that is down.
const stuckAfter = timing.RoundTrip

// skipStuck drops the locks of a batch that conflict with stuck ones, so that only the transactions
// which need these keys wait. It reports whether the shard has stuck locks.
func (p *prepares) skipStuck(now wire.Instant, w *waiter, stays func(*txnLocks) bool) (found bool) {
	for _, h := range p.locks.order {
		if now < h.lockedAt+p.timeout(stuckAfter) || !stays(h) {
			continue
		}
		if found = true; h.lockSet().conflicts(w.set) {
			w.locks = slices.DeleteFunc(slices.Clone(w.locks), func(l wire.Lock) bool {
				return h.set.written.Overlaps(l.Range) || l.Write && h.set.all.Overlaps(l.Range)
			})
			w.set = newLockSet(w.locks)
		}
	}
	return found
}

// isAdmitted reports whether a Prepare, which may be nil, is taken under any load: a batch, or the
// retry or heartbeat of a transaction that waits or holds locks here.
func (p *prepares) isAdmitted(req *wire.Prepare) bool {
	return req != nil && (req.Batch > 0 || p.locks.txns[req.Txn] != nil || p.find(req.Txn) != nil)
}

// stepDown refuses the waiting Prepares.
func (p *prepares) stepDown(out *Output) {
	for _, w := range p.waiting {
		p.refuse(w.origin, out)
	}
	p.waiting = nil
}

// dropWaiter removes a waiting Prepare, if there is one.
func (p *prepares) dropWaiter(id wire.TxnID) {
	p.dropWaiters(func(w *waiter) bool { return w.req.Txn == id })
}

// dropWaiters removes the matching Prepares, so that others may proceed.
func (p *prepares) dropWaiters(match func(*waiter) bool) {
	p.waiting = slices.DeleteFunc(p.waiting, func(w *waiter) bool {
		if !match(w) {
			return false
		}
		p.locks.retryDue = true
		return true
	})
}

// retryWaiters tries all waiting Prepares again, in their order.
func (p *prepares) retryWaiters(now wire.Instant, out *Output) {
	list := p.waiting
	p.waiting = nil
	for _, w := range list {
		if p.refusal(w.req) == wire.CodeOK && p.locks.txns[w.req.Txn] == nil {
			p.lockOrWait(now, w, out)
		} else {
			p.submit(now, w.origin, w.req, out)
		}
	}
}

// waiterAlive is how long a Prepare may wait without a message from its coordinator.
// Others must not wait behind transactions of dead coordinators.
const waiterAlive = timing.Commit * 3 / 2

// tick refuses the Prepares whose coordinators are silent.
func (p *prepares) tick(now wire.Instant, out *Output) {
	p.proposeDue() // the writes may have been dropped
	p.dropWaiters(func(w *waiter) bool {
		p.locks.retryDue = p.locks.retryDue || w.req.Batch > 0 // locks may be stuck by now
		if now < w.since+p.timeout(waiterAlive) {
			return false
		}
		p.fail(w.origin, fmt.Errorf("%w: in shard %v", kv.ErrConflict, p.cfg.Shard), out)
		return true
	})
}
