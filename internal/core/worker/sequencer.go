package worker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/txn"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// sequencer commits transactions over several shards in batches (docs/decisions/0051). Batches of
// different workers would nearly always conflict, so all workers forward their transactions to
// the one that leads the system shard.
type sequencer struct {
	queues [txn.Classes]batchQueue
	// silent has the shards that left a batch's try unanswered, and have not answered since.
	silent map[kv.ShardID]wire.TxnID
	// serving counts the forwarded transactions that are unanswered here; bytes is their size.
	serving, bytes int
	// shared counts the transactions that were in a batch with others.
	shared int64
	// off is set by AvoidBatches.
	off bool
}

// AvoidBatches makes the worker coordinate each transaction itself, so that a simulation can kill a
// coordinator that leads no shard.
func (w *Worker) AvoidBatches() { w.calls.sequencer.off = true }

const (
	// forwardFor is how long a worker forwards transactions after two have met.
	forwardFor   = timing.Commit / 4
	answerMargin = timing.Commit / 4
	// A transaction that the sequencer returns runs on its own worker after returnsMax tries.
	returnsMax = 4
)

// start runs a transaction, for the first time or again: here, at the sequencer, or in a batch.
func (t *txnCoordinator) start(now wire.Instant) {
	c, cs := t.call, t.calls
	if t.cost.Class == txn.Unbatched || cs.sequencer.off || cs.shards().Oracle() != kv.SystemShard {
		t.startTry(now)
		return
	}
	q := &cs.sequencer.queues[t.cost.Class]
	if c.sequenced {
		q.add(c)
		return
	}
	// A range may take any time to read, so those with ranges share a batch only if they contend.
	if t.inLine || t.cost.Class != txn.Ranged && q.last != nil && q.last != c && !q.last.done {
		q.forwardUntil = now + cs.cfg.Timing.Of(forwardFor)
	}
	if q.last = c; now >= q.forwardUntil {
		t.startTry(now) // a lone transaction saves the round trip
		return
	}
	t.forward(now)
}

// forward sends the long values of a transaction to their shards, and then the rest to the
// sequencer.
func (t *txnCoordinator) forward(now wire.Instant) {
	c, cs := t.call, t.calls
	if !cs.useMap(c) {
		return
	}
	var deposits []wire.Request
	t.forwarding, deposits = txn.Deposit(c.req.Txn, c.req.DirectBytes, cs.shards(), cs.newTxnID)
	for _, req := range deposits {
		req.Deposit.Timeout = t.timeLeft(now)
		cs.askShard(now, c, req.Shard, req)
	}
	t.forwardOnceDeposited(now)
}

func (t *txnCoordinator) forwardOnceDeposited(now wire.Instant) {
	c, cs := t.call, t.calls
	if slices.ContainsFunc(c.shardCalls, func(sc *shardCall) bool { return !sc.done }) {
		return
	}
	// The sequencer gives up first, since it knows whether the transaction may have committed.
	left := t.timeLeft(now)
	t.forwarding.Timeout = left - min(left/4, cs.cfg.Timing.Duration(answerMargin))
	cs.askShard(now, c, kv.SystemShard, wire.Request{Sequence: t.forwarding})
}

func (t *txnCoordinator) timeLeft(now wire.Instant) time.Duration {
	return time.Duration(max(t.call.req.Deadline-now, 0))
}

// sequencerAnswered takes the answer to a forwarded transaction.
func (t *txnCoordinator) sequencerAnswered(now wire.Instant, resp *wire.Response) {
	if resp.Code != wire.CodeAborted {
		t.calls.finish(t.call, Reply{Txn: resp.Txn, Err: resp.Err()})
		return
	}
	t.tries++
	if t.tries >= returnsMax {
		t.cost, t.inLine = txn.Cost{}, true
	}
	t.tryAgain(now)
}

// shed refuses a transaction that has to wait for a silent shard or stuck locks, if the sequencer
// is three quarters full. The rest is for those that can run. It reports whether it did.
func (cs *calls) shed(c *call) bool {
	s, b := &cs.sequencer, &cs.cfg.Bounds
	if s.serving <= b.QueueMax/4*3 && s.bytes <= b.QueueBytesMax/4*3 {
		return false
	}
	cs.finish(c, Reply{Err: fmt.Errorf("%w: they wait for a shard that does not answer, or for "+
		"locked keys; see miruvor status", kv.ErrTooManyRequests)})
	return true
}

// sequence takes a forwarded transaction.
func (w *Worker) sequence(now wire.Instant, from replica.Origin, req *wire.Sequence) {
	s, size := &w.calls.sequencer, req.Txn.Size()
	if s.serving >= w.cfg.Bounds.QueueMax ||
		s.bytes >= w.cfg.Bounds.QueueBytesMax && size > kv.ShortRequestBytes {
		w.respond(from, wire.Response{Code: wire.CodeTooManyRequests})
		return
	}
	s.serving, s.bytes = s.serving+1, s.bytes+size
	answer := func(_ wire.Instant, r Reply) {
		s.serving, s.bytes = s.serving-1, s.bytes-size
		resp := wire.Response{Code: wire.CodeOf(r.Err), Txn: r.Txn, Spent: r.Timing.Stages}
		if r.Err != nil {
			resp.Text = r.Err.Error()
		}
		if errors.Is(r.Err, txn.ErrNoValues) {
			resp.Code = wire.CodeAborted
		}
		w.respond(from, resp)
	}
	deadline := now + wire.Instant(min(req.Timeout, w.cfg.Timing.RequestTimeout))
	c := &call{
		req:       Request{Txn: &req.Txn, Deadline: deadline, Routed: from.MapVersion},
		sequenced: true, deposits: req.Deposits, then: answer,
	}
	if len(c.deposits) > 0 { // it must not go to a shard as it is, even if one has all its keys
		c.req.Txn = txn.WithOwnPuts(&req.Txn)
		w.calls.coordinate(c).cost = txn.CostOf(c.req.Txn, int(req.DepositedBytes))
	}
	w.calls.begin(now, c)
}
