package node

import (
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/sched"
)

const (
	// activeTopic tells a node the name of an active account.
	activeTopic = "active"
	// announceInterval is the time from one such message to the next, at least.
	announceInterval = 100 * time.Millisecond
)

// Ledger returns what the node's callers hold.
func (n *Node) Ledger() *admission.Ledger { return n.ledger }

func (r *resources) newLedger() *admission.Ledger {
	budget := budgetOf(r.cfg.MemoryBytes)
	budget.IsShort = r.cfg.IsMemoryShort
	l := admission.NewLedger(admission.Config{
		RequestTimeout: r.cfg.RequestTimeout, Log: r.log,
		MemoryBytes: r.cfg.MemoryBytes, Budget: budget,
		BurstBytes: pendingWriteBytes(r.cfg.MemoryBytes),
		Waited:     func(ctx context.Context, since time.Time) { meter.From(ctx).AddWait(since) },
	})
	sizeLedger(l, r.cfg.MemoryBytes)
	return l
}

func (n *Node) tickLedger() {
	for sched.AwaitBeat(n.stopping, admission.TickInterval) {
		n.ledger.Tick()
		if h := n.hub.Load(); h != nil {
			h.tickStreams()
		}
	}
}

// announceActivity tells the other nodes who calls this one, until it stops. A node with a single
// caller must know whether that one delays callers elsewhere.
func (n *Node) announceActivity() {
	n.Answer(activeTopic, func(name []byte) []byte {
		n.ledger.NoteActive(string(name))
		return nil
	})
	for {
		select {
		case name := <-n.ledger.Activity():
			ctx, cancel := context.WithTimeout(n.stopping, announceInterval)
			n.AskAll(ctx, activeTopic, []byte(name))
			<-ctx.Done()
			cancel()
		case <-n.stopping.Done():
			return
		}
	}
}

// awaitTurn waits until it is the turn of a request's caller. The turn may be nil.
func awaitTurn(
	ctx context.Context, shard kv.ShardID, req *worker.Request, shape *kv.Shape,
) (*admission.Turn, error) {
	account := admission.AccountOf(ctx)
	if req.Range == nil && req.Txn == nil && req.Lease == nil || !account.TakesTurns() {
		return nil, nil
	}
	w := workOf(req, shape)
	w.Shard, w.Vital = shard, w.Vital || kv.IsContinuation(ctx)
	return account.AwaitTurn(ctx, w)
}

// workOf describes a range, a transaction or a request about leases.
func workOf(req *worker.Request, shape *kv.Shape) admission.Work {
	switch r := req.Range; {
	case req.Lease != nil:
		isVital := req.Lease.Op == wire.LeaseKeepAlive || req.Lease.Op == wire.LeaseRevoke
		return admission.Work{Kind: admission.Control, Vital: isVital}
	case req.Txn != nil:
		w := admission.Work{Bytes: int64(shape.Bytes), Ops: int64(shape.Ops)}
		if shape.Writes {
			w.Kind = admission.Write
		}
		return w
	case r.Empty(): // asks for the revision
		return admission.Work{Kind: admission.Control}
	}
	return admission.Work{Kind: admission.KindOf(req.Range)}
}

func outcomeOf(r *worker.Reply, err error) admission.Outcome {
	o := admission.Outcome{Served: err == nil}
	switch {
	case r.Range != nil:
		o.Bytes, o.Keys = int64(r.Range.Size()), int64(len(r.Range.KVs))
	case r.Txn != nil:
		used := meter.OfTxn(&kv.TxnRequest{}, r.Txn, nil)
		o.Bytes, o.Keys = used.ResponseBytes, used.Count
	case r.Lease != nil:
		o.Keys = int64(len(r.Lease.IDs) + len(r.Lease.Lease.Keys))
	}
	return o
}
