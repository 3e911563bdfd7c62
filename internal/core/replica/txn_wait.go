package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// waiter is a Prepare that waits for locks. It holds none here.
type waiter struct {
	origin Origin
	// since is the time of the coordinator's last message.
	since wire.Instant
	req   *wire.Prepare
	locks *lockSet
	// place orders the waiters. It is 0 while they are tried again, until its own retry.
	place uint64
}

func (w *waiter) lockSet() *lockSet { return w.locks }

// line has the Prepares that wait for locks.
type line struct {
	// waiting has them in their order.
	waiting   []*waiter
	index     lockIndex[*waiter]
	lastPlace uint64
}

func (l *line) add(w *waiter) {
	l.lastPlace++
	w.place, l.waiting = l.lastPlace, append(l.waiting, w)
}

// find returns the waiter of a transaction, nil if there is none.
func (l *line) find(id wire.TxnID) *waiter {
	for _, w := range l.waiting {
		if w.req.Txn == id {
			return w
		}
	}
	return nil
}

// mustWait reports whether a Prepare conflicts with locks, with a waiting one ahead of it, or
// with a transaction that is evaluated in parts.
func (p *prepares) mustWait(req *wire.Prepare) bool {
	if len(p.locks.order) == 0 && len(p.waiting) == 0 && p.queue.held == nil {
		return false
	}
	return p.conflicts(req, newLockSet(req.Locks), p.find(req.Txn))
}

// conflicts is mustWait for a Prepare whose locks are want. own is its waiter, nil if it is not in
// the line.
func (p *prepares) conflicts(req *wire.Prepare, want *lockSet, own *waiter) bool {
	isAhead := func(w *waiter) bool { return w.place != 0 && (own == nil || w.place < own.place) }
	return p.index.conflicts(p.waiting, want, isAhead) || p.locks.conflict(want) ||
		p.queue.holdsAgainst(want) || p.locks.blocksPast(&req.MultiRead)
}

// isKnown reports whether a Prepare, which may be nil, belongs to a transaction that
// waits or holds locks here. Then it is a retry or the coordinator's heartbeat.
func (p *prepares) isKnown(req *wire.Prepare) bool {
	return req != nil && (p.locks.txns[req.Txn] != nil || p.find(req.Txn) != nil)
}

// waitForLocks queues a Prepare that conflicts with locks, or refuses it if Wait is not
// set.
func (p *prepares) waitForLocks(now wire.Instant, from Origin, req *wire.Prepare, out *Output) {
	if !req.Wait {
		p.fail(from, fmt.Errorf("%w: in shard %v", kv.ErrConflict, p.cfg.Shard), out)
		return
	}
	from.Timer.Enter(wire.StageLocks)
	if w := p.find(req.Txn); w != nil { // a retry keeps its place
		w.origin, w.since = from, now
		return
	}
	p.add(&waiter{origin: from, since: now, req: req, locks: newLockSet(req.Locks)})
}

// stepDown refuses the waiting Prepares.
func (p *prepares) stepDown(out *Output) {
	for _, w := range p.waiting {
		p.refuse(w.origin, out)
	}
	p.line = line{}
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
		p.index.remove(w)
		p.locks.retryDue = true
		return true
	})
}

// heardWaiter handles a heartbeat for a waiting Prepare.
func (p *prepares) heardWaiter(now wire.Instant, id wire.TxnID) {
	if w := p.find(id); w != nil {
		w.since = now
	}
}

// retryWaiters tries all waiting Prepares again, in their order. A Prepare that gets
// its locks keeps the time of its coordinator's last message, so that a dead
// coordinator's locks are all released at once.
func (p *prepares) retryWaiters(now wire.Instant, out *Output) {
	list := p.waiting
	p.waiting = nil
	for _, w := range list {
		w.place = 0
	}
	for _, w := range list {
		if p.refusal(w.req) == wire.CodeOK && p.conflicts(w.req, w.locks, nil) {
			p.add(w)
			continue
		}
		p.index.remove(w)
		p.submit(now, w.origin, w.req, out)
		if h := p.locks.txns[w.req.Txn]; h != nil {
			h.since = w.since
		}
	}
}

// waiterAlive is how long a Prepare may wait without a message from its coordinator.
// Others must not wait behind transactions of dead coordinators.
const waiterAlive = wire.Instant(1500 * time.Millisecond)

// tick refuses the Prepares whose coordinators are silent.
func (p *prepares) tick(now wire.Instant, out *Output) {
	p.dropWaiters(func(w *waiter) bool {
		if now < w.since+waiterAlive {
			return false
		}
		p.fail(w.origin, fmt.Errorf("%w: in shard %v", kv.ErrConflict, p.cfg.Shard), out)
		return true
	})
}
