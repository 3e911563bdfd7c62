package worker

import (
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/txn"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// batchQueue has a worker's transactions of one class. One batch runs at a time, and all that
// arrives meanwhile is the next.
type batchQueue struct {
	waiting []*call
	running *batch
	// took is how long the last batch ran. committed is the Seq of its try, 0 if it failed.
	took      wire.Instant
	committed uint64
	walksMax  int
	// last is the latest transaction of this worker's clients. They go to the sequencer before
	// forwardUntil.
	last         *call
	forwardUntil wire.Instant
}

// batch is a call of the worker itself, whose operations are the transactions of clients.
type batch struct {
	*txnCoordinator
	queue   *batchQueue
	members []*call
	began   wire.Instant
	sum     txn.Cost
}

// A batch waits for a silent shard for batchPatience, plus twice the time that the last one took,
// up to silentAfter. So a cluster that is only slow still commits.
const batchPatience = timing.Silence

// errRegroup ends a batch without effect. Its members go back into the queue.
var errRegroup = errors.New("worker: the batch is given up")

func (q *batchQueue) add(c *call) {
	c.req.account.Enter(stopwatch.Wait{Stage: wire.StageLocks})
	q.waiting = append(q.waiting, c)
}

// startBatches starts the batches that are due. It reports whether there were any.
func (cs *calls) startBatches(now wire.Instant) (started bool) {
	for i := range cs.sequencer.queues {
		q := &cs.sequencer.queues[i]
		if b := q.running; b != nil && b.isOverdue(now, txn.Class(i)) {
			b.stalled(now)
		}
		if q.running == nil && len(q.waiting) > 0 {
			cs.startBatch(now, q)
			started = true
		}
	}
	return started
}

// startBatch starts a batch of the first transactions of a queue.
func (cs *calls) startBatch(now wire.Instant, q *batchQueue) {
	own := &call{req: Request{Txn: &kv.TxnRequest{}}}
	b := &batch{queue: q, began: now}
	q.waiting = slices.DeleteFunc(q.waiting, func(c *call) bool {
		if c.done || cs.awaitSilent(now, c) {
			return true
		}
		cost := &c.coordinator.cost
		if len(b.members) == mvcc.BatchMax || b.sum.FillsBatch() ||
			cost.Walks > 0 && b.sum.Walks >= max(q.walksMax, 1) {
			return false
		}
		b.sum.Add(cost)
		c.batch, b.members = b, append(b.members, c)
		own.req.Txn.Success = append(own.req.Txn.Success, kv.Op{Txn: c.req.Txn})
		own.req.Deadline = max(own.req.Deadline, c.req.Deadline)
		return true
	})
	if len(b.members) == 0 {
		return
	}
	b.txnCoordinator = &txnCoordinator{calls: cs, call: own, batch: b}
	q.running, own.coordinator, own.then = b, b.txnCoordinator, b.finish
	cs.begin(now, own)
}

func (cs *calls) shardsOf(c *call) []kv.ShardID { return txn.ShardsOf(c.req.Txn, cs.shards()) }

// isOverdue reports whether a batch has waited too long for a shard. A leader that can't commit
// still answers heartbeats, but so does one that reads a long range.
func (b *batch) isOverdue(now wire.Instant, class txn.Class) bool {
	slack, t := 2*b.queue.took, &b.calls.cfg.Timing
	return now >= b.heardAt+t.Of(batchPatience)+min(slack, t.Of(silentAfter)) ||
		class != txn.Ranged && now >= b.askedAt+t.Of(silentAfter)+slack
}

// stalled lets the queue go on without the shards that a batch waits for.
func (b *batch) stalled(now wire.Instant) {
	var err error
	for _, sc := range b.call.shardCalls {
		switch {
		case sc.done || sc.Shard == kv.SystemShard: // all need that one
		case b.committing: // all members need the primary shard, and wait for its answer
			b.queue.running = nil
		default:
			b.calls.sequencer.silent[sc.Shard], err = b.try.ID, errRegroup
		}
	}
	b.abort(now, err)
}

// awaitSilent reports whether a transaction needs a silent shard. It then waits, without locks,
// until that shard confirms the abort of the try that it left unanswered.
func (cs *calls) awaitSilent(now wire.Instant, c *call) bool {
	if len(cs.sequencer.silent) == 0 {
		return false
	}
	for _, shard := range cs.shardsOf(c) {
		if id, ok := cs.sequencer.silent[shard]; ok {
			if !cs.shed(c) {
				cs.askShard(now, c, shard, wire.Request{Resolve: &wire.Resolve{Txn: id}})
			}
			return true
		}
	}
	return false
}

// silentAnswered takes the answer for which awaitSilent has asked. A refusal may come within the
// same pass, so a pause follows it.
func (cs *calls) silentAnswered(now wire.Instant, sc *shardCall, code wire.Code) {
	if code != wire.CodeOK && cs.rpc.Shard(sc.Shard) != nil {
		cs.restart(sc.call, now+retryMin)
		return
	}
	delete(cs.sequencer.silent, sc.Shard)
	sc.call.coordinator.tryAgain(now)
}

// finish answers the members of a batch. Those that have not run keep their place in the queue.
func (b *batch) finish(now wire.Instant, r Reply) {
	var again []*call
	tooLarge := false
	for i, c := range b.members {
		err := r.Err
		if err == nil {
			err = b.try.ErrOf(i)
		}
		c.req.account.Adopt(&r.Timing)
		switch c.batch = nil; {
		case c.done:
		case err == nil && r.Txn.Results[i].Txn != nil:
			b.calls.finish(c, Reply{Txn: r.Txn.Results[i].Txn})
			if len(b.members) > 1 {
				b.calls.sequencer.shared++
			}
		case err == nil || errors.Is(err, errRegroup):
			again = append(again, c)
		default:
			tooLarge = tooLarge || errors.Is(err, kv.ErrTooLarge)
			c.coordinator.leftOut(now, b.try, err)
		}
	}
	q := b.queue
	if q.waiting = append(again, q.waiting...); q.running != b {
		return
	}
	q.running, q.took, q.committed = nil, now-b.began, 0
	if q.walksMax = nextWalksMax(b.sum.Walks, q.took, tooLarge); r.Err == nil {
		q.committed = b.try.ID.Seq
	}
}

// wants reports whether a member is still to run.
func (b *batch) wants(i int) bool { return !b.members[i].done }

const (
	batchWalksMax = 32
	// batchWalksTime is how long a batch with walks should take at most.
	batchWalksTime = wire.Instant(time.Second)
)

// nextWalksMax returns the bound for the txn.Cost.Walks of a batch. Each walk may read any number
// of keys, so the bound follows from the batch before. tooLarge means that its answers did not fit.
func nextWalksMax(walks int, took wire.Instant, tooLarge bool) int {
	if tooLarge {
		return walks / 2
	}
	return int(min(wire.Instant(walks)*batchWalksTime/max(took, 1), batchWalksMax))
}
