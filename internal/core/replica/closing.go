package replica

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Closing has the requests to a leader to close a revision, from followers whose event
// polls or reads wait for it. Closing writes nothing to the log.
type Closing struct {
	noops
	*group
	queue     *queue
	proposals *proposals
	revisions *Revisions
	reads     *reads
	locks     *locks
	feed      *eventFeed
	// allocatedMax is the highest revision that the oracle is known to have allocated.
	allocatedMax kv.Revision
	waiting      []closeRequest
	// want is the highest requested revision.
	want kv.Revision
	// confirm is set while, without a lease, a quorum confirms that this replica still
	// led after the revision was allocated.
	confirm *read
}

type closeRequest struct {
	origin Origin
	rev    kv.Revision
	since  wire.Instant
}

// submit handles a request to close an allocated revision.
func (c *Closing) submit(now wire.Instant, from Origin, req *wire.Close, out *Output) {
	if len(c.waiting) >= pollsMax {
		c.fail(from, kv.ErrTooManyRequests, out)
		return
	}
	c.waiting = append(c.waiting, closeRequest{from, req.Revision, now})
	c.want = max(c.want, req.Revision)
}

// closeWanted closes the requested revisions, if this replica leads.
func (c *Closing) closeWanted(now wire.Instant) {
	want := c.Wanted()
	if want == 0 || !c.canServe() {
		return
	}
	if c.HoldsLease(now) {
		c.ObserveAllocated(now, want)
		return
	}
	if c.closable(want) > c.closed.upTo {
		c.askQuorum(now, want)
	}
}

// askQuorum asks a quorum to confirm the leadership, if the lease is not held or not
// used. confirmed follows.
func (c *Closing) askQuorum(now wire.Instant, want kv.Revision) {
	if c.confirm != nil && now-c.confirm.since < c.timeout(timing.Commit) {
		return
	}
	c.confirm = &read{seq: c.nextSeq(), since: now, at: want, closes: true}
	c.reads.unconfirmed = append(c.reads.unconfirmed, c.confirm)
}

// confirmed closes rd.at, which was allocated before the quorum was asked.
func (c *Closing) confirmed(rd *read) {
	c.confirm = nil
	c.close(rd.at)
}

// answerWaiting answers the requests whose revision is closed.
func (c *Closing) answerWaiting(out *Output) {
	if len(c.waiting) == 0 {
		return
	}
	c.want = 0
	c.waiting = slices.DeleteFunc(c.waiting, func(q closeRequest) bool {
		switch {
		case !c.role.leader:
			c.refuse(q.origin, out)
			return true
		case q.rev <= c.closed.upTo:
			c.answer(q.origin, &wire.Response{Closed: &wire.Closed{
				Revision: c.closed.upTo, Index: c.state.applied.Index,
			}}, out)
			return true
		}
		c.want = max(c.want, q.rev)
		return false
	})
}

// load closes the revisions that the loaded state has applied.
func (c *Closing) load() error {
	c.closed.advance(min(c.state.applied.Ordered, c.locks.lowest()))
	return nil
}

// committed closes the revisions of applied transactions.
func (c *Closing) committed(wire.Instant, *Output) {
	c.closed.advance(min(c.state.applied.Ordered, c.locks.lowest()))
	c.closed.indexApplied(c.state.applied.Index)
}

// tick refuses the requests that have waited too long, so that their senders retry.
func (c *Closing) tick(now wire.Instant, out *Output) {
	c.waiting = slices.DeleteFunc(c.waiting, func(q closeRequest) bool {
		if now-q.since < c.timeout(timing.Commit) {
			return false
		}
		c.answer(q.origin, &wire.Response{Code: wire.CodeRetry}, out)
		return true
	})
}

// TakeClosed handles a leader's answer to a wire.Close. It stays valid, because the
// entry at Index is committed.
func (c *Closing) TakeClosed(closed *wire.Closed) {
	c.closed.promised(closed.Revision, closed.Index)
	c.closed.indexApplied(c.state.applied.Index)
}

// closedTracker has the closed revision. This replica has every write at or below it,
// and no other will ever commit there (invariant 5).
//
// An applied transaction of this shard closes its revision, because revisions in the
// log only grow. Transactions over several shards that hold locks here may still commit
// at a lower one, so no revision at or above that is closed. Beyond its last write, a
// leader closes on request: it gets an allocated revision from the oracle, makes sure that it
// still leads, then looks at the writes in flight, in this order. Otherwise a deposed leader
// could close revisions at which its successor writes.
type closedTracker struct {
	upTo kv.Revision
	// last is the leader's last promise. oldest is an earlier one that is not kept yet: a follower
	// that lags by more than a heartbeat never reaches the last.
	oldest, last closingPromise
	// since is the index at which the shard was last emptied. Earlier promises are void.
	since uint64
	// offered is an allocated revision that a leader without a lease closes once a quorum has
	// answered a heartbeat from after offeredAt.
	offered   kv.Revision
	offeredAt wire.Instant
}

// closingPromise says that rev is closed once index is applied.
type closingPromise struct {
	rev   kv.Revision
	index uint64
}

// advance closes a revision.
func (c *closedTracker) advance(rev kv.Revision) { c.upTo = max(c.upTo, rev) }

// promised handles a leader's promise that rev is closed once index is applied.
func (c *closedTracker) promised(rev kv.Revision, index uint64) {
	if rev <= c.last.rev || index < c.since {
		return
	}
	if c.oldest.rev <= c.upTo {
		c.oldest = c.last
	}
	c.last = closingPromise{rev, index}
}

// indexApplied closes the promised revisions whose index is applied.
func (c *closedTracker) indexApplied(index uint64) {
	for _, p := range [...]closingPromise{c.oldest, c.last} {
		if index >= p.index {
			c.advance(p.rev)
		}
	}
}

// ObserveAllocated handles a revision that the oracle had allocated before now was
// read. A leader closes it, as far as nothing in flight can commit there: at once if its
// lease holds, and else in a later call, when its regular heartbeats have confirmed it.
func (c *Closing) ObserveAllocated(now wire.Instant, last kv.Revision) {
	c.allocatedMax = max(c.allocatedMax, c.revisions.source.closable(last))
	switch {
	case !c.canServe():
	case c.HoldsLease(now):
		c.close(last)
	case c.confirmedAt() > c.closed.offeredAt:
		c.close(c.closed.offered)
		c.closed.offered, c.closed.offeredAt = last, now
	}
}

// close closes last, as far as nothing in flight can commit there. last was allocated
// before this replica was certain to lead.
func (c *Closing) close(last kv.Revision) { c.closed.advance(c.closable(last)) }

// closable returns the highest revision up to last at which nothing in flight can
// commit any more.
func (c *Closing) closable(last kv.Revision) kv.Revision {
	last = min(c.revisions.source.closable(last), c.locks.lowest())
	if len(c.proposals.inflight) > 0 {
		last = min(last, c.proposals.inflight[0].rev-1)
	}
	if slices.ContainsFunc(c.queue.evaluated, (*pendingTxn).writes) {
		last = min(last, c.state.applied.Ordered)
	}
	return last
}

// Wanted returns an allocated revision that requests here need to be closed, 0 if there
// is none. It is at least the compaction floor, because local reads here fail until the
// floor is closed.
func (c *Closing) Wanted() kv.Revision {
	if c.state.desc.HasGiven() {
		return 0
	}
	want := max(c.want, c.state.compacted, c.reads.toClose())
	for _, poll := range c.feed.waiting {
		want = max(want, poll.req.Want)
	}
	if c.role.leader || len(c.feed.waiting) > 0 {
		// A transaction that took locks does not close its revision by itself.
		want = max(want, c.state.applied.Revision)
	}
	if want <= max(c.closed.upTo, c.closed.last.rev) {
		return 0
	}
	return want
}
