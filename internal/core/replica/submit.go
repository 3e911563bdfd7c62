package replica

import (
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Submit handles a request. An Output answers it, now or later.
func (r *Replica) Submit(now wire.Instant, from Origin, req *wire.Request, out *Output) {
	r.idling.askedAt = now
	r.traffic.note(now, from.Node, r.role.leader, req)
	switch {
	case r.state.desc.HasGiven():
		r.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
	case r.Quarantine().on, r.members.IsAbsent():
		r.refuse(from, out)
	case req.Range != nil:
		r.reads.submit(now, from, req.Range, r.isFull(req), out)
	case req.PollEvents != nil:
		r.feed.submit(now, from, req.PollEvents, out)
	case req.Follow != nil:
		r.following.submit(now, from, req.Follow, out)
	case !r.role.leader:
		r.refuse(from, out)
	case req.Sequence != nil: // the worker takes it once this leader serves
		r.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case req.Decide != nil:
		r.decisions.submit(now, from, req.Decide, out)
	case req.Resolve != nil:
		r.decisions.submitResolve(now, from, req.Resolve, out)
	case req.CheckTxn != nil:
		r.recovery.submit(now, from, req.CheckTxn, out)
	case req.Deposit != nil:
		r.deposits.submit(now, from, req.Deposit, out)
	case req.Fence != nil:
		r.fence.submit(now, from, req.Fence, out)
	case req.Merge != nil:
		r.mergeTarget.submit(now, from, req.Merge, out)
	case r.isFull(req) && !r.prepares.isAdmitted(req.Prepare):
		r.fail(from, kv.ErrTooManyRequests, out)
	case req.Close != nil:
		r.closing.submit(now, from, req.Close, out)
	case req.Compact != nil:
		r.compaction.submit(now, from, req.Compact.Revision, out)
	case req.Lease != nil:
		r.leaseIndex.submit(now, from, req.Lease, out)
	case req.Alarm != nil:
		r.alarms.submit(now, from, req.Alarm, out)
	case req.Record != nil:
		r.records.submit(now, from, req.Record, out)
	case req.Map != nil:
		r.clusterMap.submit(now, from, req.Map, out)
	case req.Txn != nil:
		r.submitTxn(now, from, req.Txn, out)
	case req.Oracle != nil:
		r.queue.submitBump(now, from, req.Oracle.BumpTo, out)
	case req.MultiRead != nil:
		r.reads.submitMultiRead(now, from, req.MultiRead, out)
	case req.Versions != nil:
		r.reads.submitVersions(now, from, req.Versions, out)
	case req.Prepare != nil:
		r.prepares.submit(now, from, req.Prepare, out)
	default:
		r.fail(from, kv.Invalid("request: neither a range nor a transaction"), out)
	}
}

// NewTimer returns the timer for the Origin of a request to this replica.
func (r *Replica) NewTimer() *stopwatch.Timer { return r.cfg.Clock.NewTimer(&r.outbox.syncs) }

// isFull reports whether too many requests wait here. This is the only limit at which a
// leader refuses requests because of load: the log's window and a slow disk make them
// wait (decision 19). The bytes of the queue count only against transactions that are not short.
func (r *Replica) isFull(req *wire.Request) bool {
	b := &r.cfg.Bounds
	waiting := r.queue.len() + r.reads.len() + len(r.prepares.waiting)
	return waiting >= b.QueueMax ||
		r.queue.bytes >= b.QueueBytesMax && req.Txn != nil && req.Txn.Size() > kv.ShortRequestBytes
}

// CopyHistory copies or deletes some entries of the history and the lease index, for a
// split or a merge. It reports whether there was anything to do.
func (r *Replica) CopyHistory(out *Output) bool {
	return r.mergeTarget.work() || r.splits.work(out)
}

// HasHistoryToCopy reports whether CopyHistory has something to do.
func (r *Replica) HasHistoryToCopy() bool { return r.mergeTarget.hasWork() || r.splits.hasWork() }

// Written returns how many versions the replica has applied since it was opened.
func (r *Replica) Written() int64 { return r.written }

// MovesHistory reports whether CopyHistory works for a merge.
func (r *Replica) MovesHistory() bool { return r.mergeTarget.hasWork() }

// isCopyAwaited reports whether a committed entry, a lease or a snapshot waits for CopyHistory.
func (r *Replica) isCopyAwaited() bool {
	return r.HasHistoryToCopy() && (len(r.applying.messages) > 0 ||
		(r.reshaping.movingLeases || r.reshaping.recordsIn != 0) && len(r.leaseIndex.keys) > 0 ||
		r.reshaping.converting && r.reshaping.snapshotAwaited)
}

// Work does a part of a long task for which somebody waits: deleting a range, a long queue of
// transactions, reading history for a watch, long reads, the keys of a lease, and at times
// CopyHistory. It reports whether there was anything to do.
func (r *Replica) Work(now wire.Instant, out *Output) bool {
	worked := r.isCopyAwaited() && r.CopyHistory(out)
	worked = r.locks.work(now, out) || worked
	worked = r.prepares.work(now, out) || worked
	worked = r.clearings.work() || worked
	worked = r.queue.work(now, out) || worked
	worked = r.feed.work(out) || worked
	worked = r.leaseIndex.work(now, out) || worked
	return r.reads.work(now, out) || worked
}

// HasWork reports whether Work has something to do.
func (r *Replica) HasWork() bool {
	return len(r.reads.running) > 0 || r.prepares.hasWork() || r.clearings.hasWork() ||
		r.queue.hasWork() || r.feed.hasWork() ||
		r.leaseIndex.hasWork() || r.locks.hasWork() || r.isCopyAwaited()
}

// Busy reports whether the replica has work to do or requests to send, without further
// input.
func (r *Replica) Busy() bool {
	_, wants := r.revisions.Needs()
	return wants || r.HasWork() || r.HasHistoryToCopy() || r.closing.Wanted() != 0 ||
		r.reads.batchDue() != 0
}

// Unanswered reports whether this former leader must still answer writes, whose outcome
// depends on the next leader.
func (r *Replica) Unanswered() bool { return r.proposals.unanswered() }

// PauseWrites pauses or resumes the evaluation of transactions that may write, when the
// engine can't keep up. They wait in the queue, which is bounded, so further ones are
// refused. Reads and leases continue.
func (r *Replica) PauseWrites(paused bool, out *Output) {
	r.queue.writesPaused = paused
	r.queue.evaluate(out)
}
