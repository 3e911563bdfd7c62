package worker

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/feature"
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
}

const (
	// forwardFor is how long a worker forwards transactions after two have met.
	forwardFor   = timing.Commit / 4
	answerMargin = timing.Commit / 4
)

// mayBatch reports whether all nodes can apply batches. A cluster that 0.1.0 has founded may
// also go back to that release, until its map changes.
func (cs *calls) mayBatch() bool {
	m, rs := cs.shards(), cs.replicas
	return (m.Version() > 1 || feature.Batches.In(rs.levels.Founding)) &&
		m.Oracle() == kv.SystemShard && rs.support.Has(feature.Batches)
}

// start runs a transaction, for the first time or again: here, at the sequencer, or in a batch.
func (t *txnCoordinator) start(now wire.Instant) {
	c, cs := t.call, t.calls
	if t.cost.Class == txn.Unbatched || !cs.mayBatch() {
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
	// The sequencer gives up first, since it knows whether the transaction may have committed.
	left := time.Duration(max(c.req.Deadline-now, 0))
	left -= min(left/4, cs.cfg.Timing.Duration(answerMargin))
	cs.askShard(now, c, kv.SystemShard, wire.Request{
		Sequence: &wire.Sequence{Txn: *c.req.Txn, Timeout: left},
	})
}

// sequencerAnswered takes the answer to a forwarded transaction.
func (t *txnCoordinator) sequencerAnswered(now wire.Instant, resp *wire.Response) {
	if resp.Code != wire.CodeInvalid {
		t.calls.finish(t.call, Reply{Txn: resp.Txn, Err: resp.Err()})
		return
	}
	t.call.sequenced = true // 0.1.0 has no sequencer, so this worker is its own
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
		w.respond(from, resp)
	}
	deadline := now + wire.Instant(min(req.Timeout, w.cfg.Timing.RequestTimeout))
	w.calls.begin(now, &call{
		req:       Request{Txn: &req.Txn, Deadline: deadline, Routed: from.MapVersion},
		sequenced: true, then: answer,
	})
}
