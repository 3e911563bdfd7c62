package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// leaseChecker checks the answers about leases against the leases' tenures, and the
// tenures against the bound on clock drift.
type leaseChecker struct {
	*checker
	// ops has the operations about each lease, in the order of their beginnings.
	ops map[kv.LeaseID][]*Op
}

// checkLeases checks that
//
//   - an operation that used a lease ran while the lease was alive, and one that found
//     no lease ended after the lease had gone;
//   - no lease expires before its time to live has passed since the last acknowledged
//     renewal, by any clock within the drift bound; none is used after that, and none
//     lives much longer once the cluster is healed;
//   - its keys are deleted after its end has begun;
//   - no key is attached to an ended lease.
//
// explainRest checks that all its keys were deleted at one revision, and that none was
// attached later.
func (c *checker) checkLeases() error {
	l := leaseChecker{checker: c, ops: map[kv.LeaseID][]*Op{}}
	for _, op := range c.history.Ops {
		if op.Lease != nil {
			l.ops[op.Lease.Request.ID] = append(l.ops[op.Lease.Request.ID], op)
		}
	}
	for _, op := range c.history.Ops {
		if err := l.checkOp(op); err != nil {
			return fmt.Errorf("%w\n%v", err, op)
		}
	}
	for id := range c.history.Leases {
		if err := errors.Join(l.checkTenure(id), l.checkEnd(id)); err != nil {
			return fmt.Errorf("lease %d: %w", id, err)
		}
	}
	return l.checkKeys()
}

func (l *leaseChecker) checkOp(op *Op) error {
	if op.Txn != nil {
		return l.checkPuts(op)
	}
	if op.Lease == nil || op.Lease.Request.Op == wire.LeaseList {
		return nil
	}
	id := op.Lease.Request.ID
	if errors.Is(op.Err, kv.ErrLeaseNotFound) {
		return l.mayBeGone(id, op)
	}
	if errors.Is(op.Err, kv.ErrLeaseExists) {
		return errors.New("the id was never used before")
	}
	if op.Outcome() != Done {
		return nil
	}
	if err := errors.Join(l.wasThere(id, op), l.checkUse(id, op)); err != nil {
		return err
	}
	if op.Lease.Request.Op == wire.LeaseTimeToLive {
		return l.checkTimeLeft(id, op)
	}
	return nil
}

// wasThere checks that a lease was alive at some moment of an operation that used it.
func (l *leaseChecker) wasThere(id kv.LeaseID, op *Op) error {
	t := l.history.Leases[id]
	switch revoke := op.Lease != nil && op.Lease.Request.Op == wire.LeaseRevoke; {
	case t == nil, t.Born > op.Answered:
		return fmt.Errorf("lease %d was not there yet", id)
	case t.Gone != 0 && t.Gone < op.Asked && !(revoke && l.replaces(id, op)):
		return fmt.Errorf("lease %d was gone already", id)
	case op.Lease != nil && !revoke && t.Dying != 0 && t.Dying < op.Asked:
		return fmt.Errorf("lease %d had begun to end already", id)
	case revoke && (t.Gone == 0 || t.Gone > op.Answered):
		return fmt.Errorf("lease %d was not gone yet", id)
	}
	return nil
}

// replaces reports whether a request to revoke a lease may succeed although an earlier,
// unanswered one has already ended the lease. Another replica may apply that one before
// the leader, and only the leader answers. So no earlier answer may have shown the end.
func (l *leaseChecker) replaces(id kv.LeaseID, op *Op) bool {
	earlier := false
	for _, other := range l.history.Ops {
		names := other.Lease != nil && other.Lease.Request.ID == id ||
			other.Txn != nil && namesOnly(other.Txn, id)
		if !names || other.Begin >= op.Begin {
			continue
		}
		revoke := other.Lease != nil && other.Lease.Request.Op == wire.LeaseRevoke
		heard := errors.Is(other.Err, kv.ErrLeaseNotFound) || revoke && other.Outcome() == Done
		if heard && other.End < op.Begin && other.Answered >= l.history.Leases[id].Born {
			return false
		}
		earlier = earlier || revoke && other.Outcome() == Unknown
	}
	return earlier
}

// mayBeGone checks that an operation may have failed because the lease did not exist.
func (l *leaseChecker) mayBeGone(id kv.LeaseID, op *Op) error {
	t := l.history.Leases[id]
	for _, leaseOp := range l.ops[id] {
		granted := leaseOp.Lease.Request.Op == wire.LeaseGrant && leaseOp.Outcome() == Done &&
			leaseOp.End < op.Begin
		if granted && (t == nil || t.Gone == 0 || t.Gone > op.Answered) {
			return fmt.Errorf("lease %d was not gone yet", id)
		}
	}
	return nil
}

// checkPuts checks a transaction that attaches keys to leases.
func (l *leaseChecker) checkPuts(op *Op) error {
	ids := leasesOf(nil, op.Txn)
	if errors.Is(op.Err, kv.ErrLeaseNotFound) {
		if len(ids) == 0 {
			return errors.New("it names no lease")
		}
		isCause := func(id kv.LeaseID) bool { return l.mayBeGone(id, op) == nil }
		if slices.ContainsFunc(ids, isCause) {
			return nil
		}
		return l.mayBeGone(ids[0], op)
	}
	for _, id := range ids {
		if op.Outcome() == Done && op.TxnResponse.Succeeded {
			if err := l.wasThere(id, op); err != nil {
				return err
			}
		}
	}
	return nil
}

// namesOnly reports whether a transaction names a lease, and no other that could have made it fail.
func namesOnly(txn *kv.TxnRequest, id kv.LeaseID) bool {
	return slices.Equal(slices.Compact(leasesOf(nil, txn)), []kv.LeaseID{id})
}

// leasesOf adds the leases that a transaction names.
func leasesOf(ids []kv.LeaseID, txn *kv.TxnRequest) []kv.LeaseID {
	for _, o := range slices.Concat(txn.Success, txn.Failure) {
		switch {
		case o.Put != nil && o.Put.Lease != 0:
			ids = append(ids, o.Put.Lease)
		case o.Txn != nil:
			ids = leasesOf(ids, o.Txn)
		}
	}
	return ids
}

// slackOfEnds is how long a lease may end late in a healed cluster: an election, the
// time lost between two checkpoints, and the timeout of a request.
const slackOfEnds = 8 * time.Second

// checkTenure checks that a lease ended neither too early nor too late.
func (l *leaseChecker) checkTenure(id kv.LeaseID) error {
	h := l.history
	t, ttl, last := h.Leases[id], time.Duration(0), h.Healed
	revoked := slices.ContainsFunc(l.ops[id], func(leaseOp *Op) bool {
		return leaseOp.Lease.Request.Op == wire.LeaseRevoke && leaseOp.Asked <= t.Dying
	})
	for _, leaseOp := range l.ops[id] {
		switch leaseOp.Lease.Request.Op {
		case wire.LeaseGrant:
			ttl = time.Duration(leaseOp.Lease.Request.TTL) * time.Second
		case wire.LeaseKeepAlive:
		default:
			continue
		}
		last = max(last, leaseOp.Answered)
		soonest := leaseOp.Asked + Time(float64(ttl)/(1+h.Drift))
		if leaseOp.Outcome() == Done && !revoked && t.Dying != 0 && t.Dying < soonest {
			return fmt.Errorf("it expired at %v, but had %v from %v on at least: %v",
				time.Duration(t.Dying), ttl, time.Duration(leaseOp.Asked), leaseOp)
		}
	}
	slack := h.Distance.stretch(slackOfEnds)
	if latest := last + Time(float64(ttl)/(1-h.Drift)) + Time(slack); t.Gone > latest {
		return fmt.Errorf("it was there until %v, %v would have been enough",
			time.Duration(t.Gone), time.Duration(latest))
	}
	return nil
}

// checkTimeLeft checks the remaining time in an answer. A new leader may grant the time
// since the last checkpoint once more, and the time without a leader; these are bounded
// only if leaders hand over gracefully.
func (l *leaseChecker) checkTimeLeft(id kv.LeaseID, op *Op) error {
	h := l.history
	ttl, surely, perhaps := time.Duration(0), Time(-1), Time(0)
	for _, leaseOp := range l.ops[id] {
		verb := leaseOp.Lease.Request.Op
		if verb == wire.LeaseGrant {
			ttl = time.Duration(leaseOp.Lease.Request.TTL) * time.Second
		}
		if verb != wire.LeaseGrant && verb != wire.LeaseKeepAlive || leaseOp.Begin > op.End {
			continue
		}
		if leaseOp.Outcome() == Done && leaseOp.End < op.Begin {
			surely = max(surely, leaseOp.Asked)
		}
		perhaps = max(perhaps, leaseOp.Answered)
		switch {
		case leaseOp.End == 0 || leaseOp.End > op.Begin:
			perhaps = max(perhaps, op.Asked)
		case leaseOp.Outcome() != Done: // a renewal that has timed out may still arrive
			perhaps = max(perhaps, min(op.Asked, leaseOp.Answered+Time(lateEffectMax)))
		}
	}
	left := time.Duration(op.Lease.Response.Lease.TTL) * time.Second
	passed := time.Duration(float64(op.Answered-surely) * (1 + h.Drift))
	switch {
	case op.Lease.Response.Lease.Granted != int64(ttl/time.Second) || left > ttl:
		return fmt.Errorf("it was granted for %v", ttl)
	case surely >= 0 && left < (ttl-passed-leftSlack).Truncate(time.Second):
		return fmt.Errorf("no more than %v of %v had passed", passed, ttl)
	case !h.Gentle, h.Replays, slices.ContainsFunc(h.Outages, func(at Time) bool {
		return at >= surely && at <= op.Answered
	}):
		return nil
	}
	passed = time.Duration(float64(op.Asked-perhaps) * (1 - h.Drift))
	for _, at := range h.Reigns {
		if at >= perhaps && at <= op.Answered {
			passed -= max(time.Second, ttl/10) + gapOfReigns
		}
	}
	if left > ttl-passed {
		return fmt.Errorf("at least %v of %v had passed", passed, ttl)
	}
	return nil
}

// leftSlack covers rounding: the log counts milliseconds.
const leftSlack = 20 * time.Millisecond

// lateEffectMax is how long after its client has given up a request may take effect, while
// leaders hand over gracefully.
const lateEffectMax = time.Second

// gapOfReigns is how long a graceful change of leaders may take.
const gapOfReigns = 500 * time.Millisecond

// checkKeys checks that at the end no key is attached to an ended lease.
func (l *leaseChecker) checkKeys() error {
	for _, key := range l.model.keys {
		pair, live := l.model.get(key, kv.RevisionMax)
		if t := l.history.Leases[pair.Lease]; live && pair.Lease != 0 && (t == nil || t.Gone != 0) {
			return fmt.Errorf("in the end %q is attached to lease %d: %+v", key, pair.Lease, pair)
		}
	}
	return nil
}

// findEnds finds the commits that ended leases, among those that no answered operation
// made. Such a commit deletes exactly the keys attached to a lease, and no key is
// attached later. If several commits do that for one lease, it is the last.
func (c *checker) findEnds() {
	c.ends = map[kv.LeaseID]kv.Revision{}
	for i := len(c.history.Commits) - 1; i >= 0; i-- {
		commit := &c.history.Commits[i]
		if c.claims[commit.Revision] != nil {
			continue
		}
		id := c.endedBy(commit)
		_, ended := c.ends[id]
		if id != 0 && !ended && !c.model.attachedAfter(id, commit.Revision) {
			c.ends[id] = commit.Revision
		}
	}
}

// attachedAfter reports whether a key was attached to a lease after a revision.
func (m *model) attachedAfter(id kv.LeaseID, rev kv.Revision) bool {
	for _, list := range m.versions {
		for _, v := range list {
			if v.Lease == id && v.rev > rev {
				return true
			}
		}
	}
	return false
}

// endedBy returns the lease that a commit ended, 0 if none.
func (c *checker) endedBy(commit *Commit) (id kv.LeaseID) {
	before, gone := commit.Revision-1, map[string]bool{}
	for _, w := range commit.Writes {
		pair, live := c.model.get(w.Key, before)
		if !w.Tombstone || !live || id != 0 && pair.Lease != id {
			return 0
		}
		id = pair.Lease
		gone[w.Key] = true
	}
	if t := c.history.Leases[id]; t == nil || t.Dying == 0 {
		return 0
	}
	for _, key := range c.model.keys {
		if pair, live := c.model.get(key, before); live && pair.Lease == id && !gone[key] {
			return 0
		}
	}
	return id
}

// endsLease reports whether a commit is the end of a lease.
func (c *checker) endsLease(commit *Commit) bool {
	for _, end := range c.ends {
		if end == commit.Revision {
			return true
		}
	}
	return false
}
