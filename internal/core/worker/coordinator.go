package worker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/oracle"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/txn"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// txnCoordinator runs a transaction over several shards; package txn has the protocol.
type txnCoordinator struct {
	calls *calls
	call  *call
	try   *txn.Try
	// tries counts its own tries, and the batches that left it out.
	tries int
	// unsent are the try's requests to the shards that were not asked yet.
	unsent []wire.Request
	// forwarding goes to the sequencer once the shards have taken its deposits.
	forwarding *wire.Sequence
	// inLine means that a try met locks of other transactions. From then on the
	// coordinator prepares the shards one by one, and waits for locks.
	inLine bool
	// heartbeatAt is the time of the last heartbeat for the locks, askedAt that of the last request
	// for some. heardAt is that too, or when a shard that the try waited for has last answered.
	heartbeatAt, askedAt, heardAt wire.Instant
	// longBytes is the size of the longest message of any try, if that has a wire.TransferTime.
	longBytes int
	// rev is the try's commit revision, 0 if the primary shard chooses it.
	rev kv.Revision
	// committing means that the primary shard was asked to commit the try.
	committing bool
	// clears means that the ranges to delete have too many keys to list them.
	clears bool
	// activated means that a try has met a lease that was not active.
	activated bool
	// batch is set if the call is a batch. cost is zero for a call that can't join one.
	batch *batch
	cost  txn.Cost
}

// triesMax bounds the tries of a transaction.
const triesMax = 100

// startTry starts the first or another try.
func (t *txnCoordinator) startTry(now wire.Instant) {
	if !t.calls.useMap(t.call) {
		return
	}
	if len(t.call.deposits) > 0 {
		t.calls.finish(t.call, Reply{Err: txn.ErrNoValues}) // its sender has them
		return
	}
	if t.tries > 0 {
		t.calls.coordinatedAgain++
	}
	if t.clears {
		t.call.req.Deadline = max(t.call.req.Deadline, t.call.req.CountDeadline)
	}
	t.tries++
	t.noteSize(t.call.req.Txn.Size())
	t.try = t.plan()
	switch {
	case t.try.NeedsRevision():
		t.askRevision(0, func(now wire.Instant, base kv.Revision) {
			t.prepare(now, base-1)
		})
	default:
		t.prepare(now, 0)
	}
}

func (t *txnCoordinator) noteSize(bytes int) {
	if wire.TransferTime(bytes) > 0 {
		t.longBytes = max(t.longBytes, bytes)
	}
}

func (t *txnCoordinator) plan() *txn.Try {
	id, req, shards := t.calls.newTxnID(), t.call.req.Txn, t.calls.shards()
	here := func(shard kv.ShardID) bool { return t.calls.rpc.LeaderOf(shard) == t.calls.cfg.Node }
	switch {
	case t.batch != nil:
		try := txn.NewBatch(id, req, shards, here, t.batch.wants)
		for _, c := range t.batch.members {
			try.UseDeposits(c.req.Txn, c.deposits)
		}
		return try
	case t.clears:
		return txn.NewClear(id, req, shards, here)
	}
	try := txn.New(id, req, shards, here)
	if req.DeletesRange() {
		try.ListMax(t.calls.cfg.Bounds.ClearedKeysMax)
	}
	if t.call.req.DirectBytes > 0 {
		try.SendValues(t.call.req.DirectBytes)
	}
	return try
}

func (cs *calls) newTxnID() wire.TxnID {
	return wire.TxnID{Node: cs.cfg.Node, Seq: cs.rpc.NextID()}
}

// clearRange deletes a range that has too many keys to list them in one log entry: the
// shards lock it and count its keys, and their leaders then delete them in parts, all at
// one revision.
func (t *txnCoordinator) clearRange(now wire.Instant) {
	// Another try would count again, so this one waits for locks.
	t.clears, t.inLine, t.cost = true, true, txn.Cost{}
	t.dropTry(now)
	t.startTry(now)
}

// askRevision asks the oracle for count revisions for the current try.
func (t *txnCoordinator) askRevision(
	count uint32, granted func(now wire.Instant, base kv.Revision),
) {
	try := t.try
	t.calls.revisions.client.Add(oracle.RevisionRequest{
		Count: count,
		Granted: func(now wire.Instant, base kv.Revision) {
			if !t.call.done && t.try == try {
				granted(now, base)
			}
		},
		Lost: func(wire.Instant) {
			if !t.call.done && t.try == try {
				t.askRevision(count, granted)
			}
		},
		Fenced: func(now wire.Instant) {
			if !t.call.done && t.try == try {
				t.abort(now, kv.ErrFenced)
			}
		},
	})
}

// prepare asks the shards of a try to lock and read their keys.
func (t *txnCoordinator) prepare(now wire.Instant, at kv.Revision) {
	t.unsent = t.try.Requests(at)
	t.askNext(now)
}

// askNext asks all shards at once, or one after the other if the try waits for locks.
func (t *txnCoordinator) askNext(now wire.Instant) {
	for len(t.unsent) > 0 {
		req := t.unsent[0]
		t.unsent, t.heartbeatAt, t.askedAt, t.heardAt = t.unsent[1:], now, now, now
		if p := req.Prepare; p != nil {
			if p.Wait, p.LongBytes = t.inLine, uint32(t.longBytes); t.batch != nil && !t.inLine {
				p.After = t.batch.queue.committed
			}
		}
		t.calls.askShard(now, t.call, req.Shard, req)
		if t.inLine && !t.try.ReadOnly() {
			return
		}
	}
}

const (
	// heartbeatEvery is the time between two heartbeats to the shards that hold locks.
	heartbeatEvery = wire.Instant(400 * time.Millisecond)
	// A first try sends no more once it has not heard from the shards that it waits for within
	// silentAfter: these are down, not busy.
	silentAfter = timing.Commit * 3 / 2
)

// heartbeat sends a heartbeat to the shards where a try holds or waits for locks. A
// shard aborts a transaction whose coordinator is silent; without heartbeats none would
// ever finish in a long queue, or on busy shards.
func (t *txnCoordinator) heartbeat(now wire.Instant) {
	if t.try == nil || t.committing || now < t.heartbeatAt+heartbeatEvery {
		return
	}
	if !t.inLine && now >= t.heardAt+t.calls.cfg.Timing.Of(silentAfter) {
		return // let the other shards release its locks
	}
	t.heartbeatAt = now
	for _, sc := range t.call.shardCalls {
		p := sc.Request.Prepare
		if p == nil {
			continue
		}
		ask := &replica.Ask{Shard: sc.Shard, Request: wire.Request{
			Prepare: &wire.Prepare{Txn: p.Txn, Primary: p.Primary},
		}}
		t.calls.askBestEffort(now, ask, func(now wire.Instant, resp *wire.Response) {
			if !sc.done && (resp.Outcome != nil || t.inLine && resp.Code == wire.CodeAborted) {
				t.heardAt = now
			}
		})
	}
}

// shardPrepared takes a shard's answer. After the last one it evaluates the
// transaction.
func (t *txnCoordinator) shardPrepared(now wire.Instant, sc *shardCall, resp *wire.Response) {
	if sc.Request.Decide != nil {
		t.outcomeDecided(now, resp.Outcome)
		return
	}
	t.heardAt = now
	t.noteSize((&wire.Message{Response: resp}).SizeHint())
	all, err := t.try.Take(sc.Shard, resp)
	if all {
		err = t.try.Evaluate(t.calls.cfg.Bounds.AnswerBytesMax, t.calls.floor())
	}
	if all && err == nil {
		err = t.calls.cfg.Bounds.CheckEffect(t.try.Bytes())
	}
	var inactive *mvcc.InactiveLease
	switch {
	case errors.As(err, &inactive):
		t.activateLease(now, t.try, inactive.ID)
	case err != nil:
		t.abort(now, err)
	case all:
		t.commitEvaluated(now)
	// A batch leaves leases to its transactions: all would wait for one that is being revoked.
	case t.inLine && !t.activated && t.batch == nil && len(t.try.MissingLeases()) > 0:
		t.activateLeases(now, t.try, 0, t.try.MissingLeases()) // before it waits for more locks
	default:
		t.askNext(now)
	}
}

// activateLease activates the lease of a put that ran. From the second time on it activates the
// other leases too, of which there may be hundreds.
func (t *txnCoordinator) activateLease(now wire.Instant, try *txn.Try, lease kv.LeaseID) {
	leases := []kv.LeaseID{lease}
	if t.activated {
		named := appendLeases(nil, t.call.req.Txn)
		skip := func(id kv.LeaseID) bool { return id == lease || !slices.Contains(named, id) }
		leases = append(leases, slices.DeleteFunc(try.MissingLeases(), skip)...)
	}
	t.activateLeases(now, try, lease, leases)
}

// activateLeases activates leases in all shards that may not know them, as a try has found, and
// then starts again. Only the error of needed, which may be 0, counts. Those of the others count
// once their puts run.
func (t *txnCoordinator) activateLeases(
	now wire.Instant, try *txn.Try, needed kv.LeaseID, leases []kv.LeaseID,
) {
	t.releaseLocks(now) // a revocation may be waiting for them
	t.try, t.activated = nil, true
	open, failed := 0, error(nil)
	for _, id := range leases {
		done := func(now wire.Instant, err error) {
			if open--; failed == nil && id == needed {
				failed = err
			}
			if open == 0 && !t.call.done {
				t.leaseActivated(now, needed, failed)
			}
		}
		for _, shard := range try.ShardsWithout(id) {
			open++
			t.calls.activate(now, shard, id, t.call, done)
		}
	}
}

// leaseActivated starts another try once all shards know the lease, or ends the
// transaction if that failed.
func (t *txnCoordinator) leaseActivated(now wire.Instant, lease kv.LeaseID, err error) {
	switch {
	case err == nil && t.tries < triesMax:
		t.tryAgain(now) // no need to pause
	case err == nil || errors.Is(err, kv.ErrLeaseNotFound) && !namesLease(t.call.req.Txn, lease):
		t.retry(now) // the put keeps the lease of a key, and both are gone
	default:
		t.calls.finish(t.call, Reply{Err: err})
	}
}

// commitEvaluated takes a revision for an evaluated try, and commits it.
func (t *txnCoordinator) commitEvaluated(now wire.Instant) {
	if t.clears {
		// The keys are counted. The rest is as fast as any request, and the primary
		// shard must keep the outcome until the deadline.
		timeout := wire.Instant(t.calls.cfg.Timing.RequestTimeout)
		t.call.req.Deadline = min(t.call.req.Deadline, now+timeout)
	}
	switch {
	case t.try.ReadOnly():
		t.calls.finish(t.call, Reply{Txn: t.try.Response(t.try.At())})
	case !t.try.Writes() && t.calls.tenant.IsTenant():
		// There is nothing to clear any more. Only the tenant's shard has a revision for that.
		t.dropTry(now)
		t.call.coordinator, t.call.req.Clears = nil, false
		t.calls.route(now, t.call)
	case !t.try.Writes():
		// The reads show the state at that revision only if the locks were still held
		// when it was taken. The primary shard confirms that.
		t.askRevision(0, func(now wire.Instant, base kv.Revision) {
			t.commit(now, base-1)
		})
	case t.calls.shards().Oracle() != kv.SystemShard:
		t.commit(now, 0) // the single data shard assigns its revisions itself
	default:
		t.askRevision(t.try.Revisions(), t.commit)
	}
}

// commit asks the primary shard to write the commit record. A repeated request gets the
// same answer.
func (t *txnCoordinator) commit(now wire.Instant, rev kv.Revision) {
	if now >= t.call.req.Deadline {
		return // the shards may have dropped the outcome by now
	}
	t.rev, t.committing = rev, true
	t.calls.askShard(now, t.call, t.try.Primary(), wire.Request{Decide: t.try.Commit(rev)})
}

// outcomeDecided takes the outcome from the primary shard.
func (t *txnCoordinator) outcomeDecided(now wire.Instant, o *wire.Outcome) {
	switch {
	case o != nil && o.State == wire.OutcomeCommitted:
		t.calls.finish(t.call, Reply{Txn: t.try.Response(o.Revision)})
	case o != nil && o.Forgotten && t.try.Writes():
		// The deadline would have passed, had this node's clock not stood still.
		t.abort(now, fmt.Errorf("%w: shard %v, which decides, no longer knows the transaction",
			kv.ErrUncertain, t.try.Primary()))
	default:
		t.retry(now)
	}
}

// shardRefused handles an error from a shard.
func (t *txnCoordinator) shardRefused(now wire.Instant, sc *shardCall, resp *wire.Response) {
	switch {
	case sc.Request.Decide != nil:
		t.calls.rpc.Retry(now, &sc.Call) // the client needs the outcome
	case resp.Code == wire.CodeConflict && !t.inLine:
		t.inLine = true
		t.tryAgain(now)
	case resp.Code == wire.CodeConflict || resp.Code == wire.CodeAborted:
		t.retry(now)
	default:
		t.abort(now, resp.Err())
	}
}

// abort ends a transaction with an error. It does nothing if err is nil.
func (t *txnCoordinator) abort(now wire.Instant, err error) {
	switch {
	case err == nil:
	case errors.Is(err, txn.ErrStale):
		t.retry(now)
	case errors.Is(err, mvcc.ErrManyKeys):
		t.clearRange(now)
	default:
		t.releaseLocks(now)
		t.calls.finish(t.call, Reply{Err: err})
	}
}

// tryAgain drops the current try, and starts again at once.
func (t *txnCoordinator) tryAgain(now wire.Instant) {
	t.dropTry(now)
	t.start(now)
}

// leftOut goes on with a transaction that has failed in a batch's try, or with it.
func (t *txnCoordinator) leftOut(now wire.Instant, try *txn.Try, err error) {
	var inactive *mvcc.InactiveLease
	switch t.tries++; {
	case errors.Is(err, kv.ErrKeyNotFound), errors.Is(err, kv.ErrUncertain):
		t.calls.finish(t.call, Reply{Err: err})
	case errors.Is(err, kv.ErrConflict):
		if !t.calls.shed(t.call) {
			t.retry(now)
		}
	case errors.As(err, &inactive):
		t.activateLease(now, try, inactive.ID)
	default: // the others may have caused its error, so it runs alone
		t.cost, t.inLine = txn.Cost{}, true
		t.startTry(now)
	}
}

// retry starts another try after a pause.
func (t *txnCoordinator) retry(now wire.Instant) {
	t.dropTry(now)
	if t.tries >= triesMax {
		err := fmt.Errorf("%w: %d tries met locks of other transactions", kv.ErrConflict, t.tries)
		t.calls.finish(t.call, Reply{Err: err})
		return
	}
	t.call.req.account.Enter(stopwatch.Wait{Stage: wire.StageLocks})
	t.call.retryAt = now + min(retryMin<<min(t.tries-1, 4), retryMax)
}

// dropTry aborts the current try.
func (t *txnCoordinator) dropTry(now wire.Instant) {
	t.releaseLocks(now)
	t.calls.cancelShardCalls(t.call)
	t.try, t.rev, t.committing = nil, 0, false
}

// releaseLocks asks all shards of a try to release its locks, prepared or not. A shard
// that misses the message asks the primary shard later.
func (t *txnCoordinator) releaseLocks(now wire.Instant) {
	if t.try == nil || t.try.ReadOnly() {
		return
	}
	for _, s := range t.try.Shards() {
		t.calls.sendBestEffort(now, &replica.Ask{
			Shard: s.ID, Request: wire.Request{Resolve: &wire.Resolve{Txn: t.try.ID}},
		})
	}
}
