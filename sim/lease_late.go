package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// checkUse checks that no answer shows a lease as alive if the request came after the
// lease had expired by any clock. Only a new leader may restart a lease's time, at most
// with the full time to live. Repeated messages may renew a lease unseen, so such runs
// are not checked.
func (l *leaseChecker) checkUse(id kv.LeaseID, op *Op) error {
	h := l.history
	verb := op.Lease.Request.Op
	if h.Repeats || verb != wire.LeaseKeepAlive && verb != wire.LeaseTimeToLive {
		return nil
	}
	begun, ttl, known := l.lastRenewal(id, op)
	if !known {
		return nil
	}
	for _, reign := range h.Reigns {
		if reign <= op.Answered {
			begun = max(begun, reign)
		}
	}
	over := begun + Time(float64(ttl)/(1-h.Drift))
	for _, f := range h.Freezes { // the leader's clock may have stood still
		if f[0] <= over && f[1] > begun {
			over += f[1] - max(f[0], begun)
		}
	}
	if op.Asked > over {
		return fmt.Errorf("its time was up at %v, at the latest", time.Duration(over))
	}
	return nil
}

// lastRenewal returns the latest time at which an operation before op may have renewed
// a lease, and false if that time is unknown.
func (l *leaseChecker) lastRenewal(id kv.LeaseID, op *Op) (at Time, ttl time.Duration, ok bool) {
	for _, leaseOp := range l.ops[id] {
		verb := leaseOp.Lease.Request.Op
		if verb == wire.LeaseGrant {
			ttl = time.Duration(leaseOp.Lease.Request.TTL) * time.Second
		}
		if verb != wire.LeaseGrant && verb != wire.LeaseKeepAlive || leaseOp == op ||
			leaseOp.Begin > op.End {
			continue
		}
		if leaseOp.Outcome() != Done || leaseOp.End > op.Begin {
			return 0, 0, false
		}
		at = max(at, lastEffect(leaseOp, l.history))
	}
	return at, ttl, true
}

// lastEffect returns the latest time at which an answered operation may have renewed its lease.
// A node sends a renewal again after its read timeout, a second. Each of the two renews the lease
// when the leader answers it, which may wait for the oracle. The client gets the first answer.
func lastEffect(op *Op, h *History) Time {
	resent := Time(float64(time.Second) / (1 + h.Drift))
	if op.Lease.Request.Op == wire.LeaseKeepAlive && op.Answered-op.Asked >= resent {
		return op.Answered + Time(h.Distance.stretch(requestTimeout))
	}
	return op.Answered
}

// checkEnd checks that a lease's keys were not deleted before its end had begun: no
// earlier answer has that revision or a later one. It skips leases whose keys a client
// may have deleted.
func (l *leaseChecker) checkEnd(id kv.LeaseID) error {
	end, ended := l.ends[id]
	commit := l.commits[end]
	if !ended || slices.ContainsFunc(l.history.Ops, func(op *Op) bool {
		return l.fits(op, commit)
	}) {
		return nil
	}
	for _, op := range l.history.Ops {
		if op.Outcome() == Done && op.Answered < l.history.Leases[id].Dying &&
			op.Revision() >= end {
			return fmt.Errorf("its keys went at %v, before its end began at %v: %v", end,
				time.Duration(l.history.Leases[id].Dying), op)
		}
	}
	return nil
}
