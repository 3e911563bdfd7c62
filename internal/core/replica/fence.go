package replica

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// fence refuses the requests that a map before Descriptor.Fence has routed (decision 54). Their
// senders get a newer map and route them again, perhaps to another tenant.
type fence struct {
	entryWaits
	queue  *queue
	locks  *locks
	splits *Splits
	// raised means that waiting requests are yet to be checked against it.
	raised bool
	// admitted is the seq of the last transaction from before the fence, and locked has those that
	// held locks then. They may still commit.
	admitted uint64
	locked   []wire.TxnID
}

// fenceWaitsMax is far more than tenants change at a time.
const fenceWaitsMax = 256

// IsOutdated reports whether the fence refuses a request.
func (g *group) IsOutdated(from Origin) bool {
	return from.MapVersion != 0 && from.MapVersion < g.state.desc.Fence
}

// takes reports whether a waiting request still belongs to this shard.
func (g *group) takes(from Origin, spans []kv.Range) bool {
	return g.covers(spans) && !g.IsOutdated(from)
}

func (f *fence) load() error { return nil }

func (f *fence) submit(now wire.Instant, from Origin, req *wire.Fence, out *Output) {
	if !f.canServe() || len(f.waiting) >= fenceWaitsMax {
		f.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
		return
	}
	f.propose(now, from, func(seq uint64) []byte {
		entry := binary.AppendUvarint([]byte{kindFence}, seq)
		return binary.AppendUvarint(binary.AppendUvarint(entry, req.MapVersion), req.Splits)
	}, out)
}

func (f *fence) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	in, d := recordReader{rest: body}, &f.state.desc
	seq, version, splits := in.number(), in.number(), in.number()
	if err := in.end("fence"); err != nil {
		return err
	}
	if d.HasGiven() || d.Splits > splits {
		f.respond(e, seq, &wire.Response{Code: wire.CodeWrongShard})
		return nil
	}
	f.respond(e, seq, &wire.Response{Outcome: &wire.Outcome{}})
	d.Fence, f.raised = max(d.Fence, version), true
	return putDescriptor(b, *d)
}

func (f *fence) committed(now wire.Instant, out *Output) {
	if f.raised {
		f.splits.refuseOthers(out)
		f.raised, f.admitted, f.locked = false, f.seq, nil
		for _, h := range f.locks.order {
			f.locked = append(f.locked, h.txn)
		}
	}
	if len(f.waiting) > 0 && f.isDrained() {
		f.entryWaits.committed(now, out)
	}
}

// isDrained reports whether all transactions from before the fence have ended.
func (f *fence) isDrained() bool {
	isLocked := func(id wire.TxnID) bool { return f.locks.txns[id] != nil }
	return !f.queue.pendingUpTo(f.admitted) && !f.queue.needsRevisionUpTo(f.admitted) &&
		!slices.ContainsFunc(f.locked, isLocked)
}

func (f *fence) tick(now wire.Instant, out *Output) {
	f.committed(now, out)
	f.entryWaits.tick(now, out)
}
