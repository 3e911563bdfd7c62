package replica

import (
	"encoding/binary"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// lockedTxnsMax bounds the transactions that hold locks.
const lockedTxnsMax = 4096

// prepares are the requests of transactions over several shards for locks.
type prepares struct {
	noops
	*group
	locks      *locks
	queue      *queue
	revisions  *Revisions
	reads      *reads
	decisions  *decisions
	clearings  *clearings
	closing    *Closing
	leaseIndex *leaseIndex
	deposits   *deposits
	// waiting are the Prepares that wait for locks, in their order.
	waiting []*waiter
	// spent is the cost of the reads in this time slice. deferred is set if Prepares wait for
	// the next one.
	spent    int
	deferred bool
}

// preparing is an unanswered Prepare. Its locks block later requests already, and
// earlier requests must finish first.
type preparing struct {
	origin Origin
	req    *wire.Prepare
	// writes is the last write that overlaps the locks. numbered is the last evaluated
	// transaction: it may have read keys that are now locked, so it needs a lower
	// revision. Both are seqs of the queue, 0 for none.
	writes, numbered uint64
	// progress is how far its ranges are read.
	progress mvcc.Progress
}

func (p *prepares) submit(now wire.Instant, from Origin, req *wire.Prepare, out *Output) {
	w := p.find(req.Txn)
	if w != nil {
		w.since = now
	}
	switch h, code := p.locks.txns[req.Txn], p.refusal(req); {
	case code != wire.CodeOK:
		p.answer(from, &wire.Response{Code: code}, out)
	case h != nil:
		p.prepareAgain(now, from, h, req, out)
	case req.Empty():
		p.answer(from, &wire.Response{Code: wire.CodeAborted}, out)
	case w != nil: // a retry keeps its place
		from.Timer.Enter(wire.StageLocks)
		w.origin = from
	default:
		p.lockOrWait(now, &waiter{
			origin: from, since: now, req: req, locks: req.Locks, set: newLockSet(req.Locks),
		}, out)
	}
}

// refusal returns why a Prepare can neither take locks nor wait for them, or CodeOK.
func (p *prepares) refusal(req *wire.Prepare) wire.Code {
	switch {
	case !p.canServe(), p.role.pause != notPaused && p.locks.txns[req.Txn] == nil && !req.Empty():
		return wire.CodeRetry
	case len(req.Locks)+len(req.MultiRead.Reads) > 0 &&
		(!p.covers(lockSpans(req.Locks)) || !p.covers(readSpans(&req.MultiRead))):
		return wire.CodeWrongShard
	case p.decisions.outcomeOf(req.Txn) != nil || p.decisions.pendingAborts[req.Txn],
		req.Primary == p.cfg.Shard && p.locks.txns[req.Txn] == nil &&
			p.decisions.lastAborts.covers(req.Txn):
		return wire.CodeAborted
	}
	return wire.CodeOK
}

// prepare takes the locks: at once for later requests, and durably by a log entry. They keep the
// time of the coordinator's last message, so that a dead one's locks are all released at once.
func (p *prepares) prepare(now wire.Instant, w *waiter, out *Output) {
	from, req := w.origin, w.req
	h := &txnLocks{since: w.since, lockedAt: now, set: w.set, prepareRecord: prepareRecord{
		txn: req.Txn, primary: req.Primary, locks: w.locks, lower: max(p.revisions.lastAssigned,
			p.state.applied.Revision, p.closed.upTo, p.closing.allocatedMax),
	}}
	h.transfer = wire.TransferTime(int(req.LongBytes))
	h.values, h.deposits = p.deposits.valuesOf(req.Values)
	h.preparing = p.newPreparing(from, req)
	h.unproposed = p.queue.needsRevisionUpTo(h.preparing.writes)
	if !h.unproposed && !p.proposeEntry(h.entry()) {
		p.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
		return
	}
	p.locks.add(h)
}

// proposeDue proposes the prepare entries whose keys have no unproposed writes any more. The
// transaction builds on these writes, so any part of the log that has its locks must have them too.
// A recovery may go on from such a part, and commit the transaction.
func (p *prepares) proposeDue() {
	for _, h := range p.locks.order {
		if h.unproposed && !p.queue.needsRevisionUpTo(h.preparing.writes) {
			h.unproposed = !p.proposeEntry(h.entry())
		}
	}
}

func (p *prepares) newPreparing(from Origin, req *wire.Prepare) *preparing {
	from.Timer.Enter(wire.StageQuorum)
	w := &preparing{origin: from, req: req}
	for _, l := range req.Locks {
		if seq, ok := p.queue.overlay.LastOverlap(l.Range, mvcc.AllProposals); ok {
			w.writes = max(w.writes, seq)
		}
	}
	for _, span := range pastSpans(&req.MultiRead) {
		visible := p.queue.revisions.mayCommitAt(req.MultiRead.At)
		if seq, ok := p.queue.overlay.LastOverlap(span, visible); ok {
			w.writes = max(w.writes, seq)
		}
	}
	if list := p.queue.evaluated; len(list) > 0 {
		w.numbered = list[len(list)-1].seq
	}
	return w
}

// prepareAgain answers a repeated Prepare or a heartbeat: the coordinator is alive.
func (p *prepares) prepareAgain(
	now wire.Instant, from Origin, h *txnLocks, req *wire.Prepare, out *Output,
) {
	if h.ended() {
		p.answer(from, &wire.Response{Code: wire.CodeAborted}, out)
		return
	}
	h.since = now
	if req.Empty() {
		p.answer(from, outcomeResponse(&outcome{}), out)
		return
	}
	if h.isReading() {
		from.Timer.Enter(wire.StageEngine)
		h.preparing.origin = from // reading continues
		return
	}
	h.preparing = p.newPreparing(from, req)
	p.answerPrepared(h, out)
}

func (p *prepares) pending() bool { return len(p.waiting) > 0 }

// committed answers the Prepares for which everything before them is applied.
func (p *prepares) committed(_ wire.Instant, out *Output) { p.answerReady(out) }

// answerReady answers the Prepares that need not wait any longer.
func (p *prepares) answerReady(out *Output) {
	for _, h := range p.locks.order {
		if h.preparing != nil && !h.isReading() {
			p.answerPrepared(h, out)
		}
	}
}

func (p *prepares) answerPrepared(h *txnLocks, out *Output) {
	w := h.preparing
	if h.prepareIndex == 0 || p.queue.pendingUpTo(w.writes) ||
		p.queue.needsRevisionUpTo(w.numbered) {
		return
	}
	if p.spent >= p.cfg.Bounds.Slice.KeysMax {
		p.deferred = true
		return
	}
	p.read(h, out)
	p.spent += w.progress.Cost()
}

// read reads a part of the locked keys, and answers the Prepare after the last one.
func (p *prepares) read(h *txnLocks, out *Output) {
	w := h.preparing
	w.origin.Timer.Enter(wire.StageEngine)
	w.progress.NextPart(p.cfg.Bounds.PartKeysMax)
	results, err := p.reads.view(0, w.req.MultiRead.At, &w.progress).MultiRead(&w.req.MultiRead)
	if err != nil {
		return // work goes on
	}
	h.preparing = nil
	p.answer(w.origin, &wire.Response{Prepared: &wire.Prepared{
		PrepareIndex: h.prepareIndex, MultiRead: results, Skipped: h.lacks(w.req.Locks),
		Missing: p.leaseIndex.missing(withKept(w.req.Leases, &results)),
		Values:  h.answerValues(w.req.Values),
	}}, out)
}

// lacks returns those of the locks that a transaction has asked for and does not have.
func (h *txnLocks) lacks(asked []wire.Lock) (skipped []wire.Lock) {
	held := h.locks // in the same order
	for _, l := range asked {
		if len(held) > 0 && held[0].Write == l.Write && held[0].ContainsRange(l.Range) {
			held = held[1:]
		} else {
			skipped = append(skipped, l)
		}
	}
	return skipped
}

// isReading reports whether the locked ranges are being read in parts.
func (h *txnLocks) isReading() bool { return h.preparing != nil && h.preparing.progress.Begun() }

func (p *prepares) hasWork() bool {
	return p.deferred || slices.ContainsFunc(p.locks.order, (*txnLocks).isReading)
}

// work begins a time slice. It also reads a part for the Prepare that has had the fewest, so that
// none waits for the count of a large range. It reports whether there was anything to do.
func (p *prepares) work(now wire.Instant, out *Output) bool {
	deferred := p.deferred
	if p.spent, p.deferred = 0, false; deferred {
		p.answerReady(out)
	}
	var next *txnLocks
	for _, h := range p.locks.order {
		if !h.isReading() {
			continue
		}
		h.since = now // the coordinator waits for this replica
		if next == nil || h.preparing.progress.Parts() < next.preparing.progress.Parts() {
			next = h
		}
	}
	if next != nil {
		p.read(next, out)
	}
	return next != nil || deferred
}

// withKept adds the leases of the keys in the results: a put may keep a key's lease.
func withKept(named []kv.LeaseID, g *wire.MultiReadResponse) []kv.LeaseID {
	all := slices.Clone(named)
	for i := range g.Results {
		for _, pair := range g.Results[i].Range.KVs {
			if pair.Lease != 0 {
				all = append(all, pair.Lease)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func readSpans(g *wire.MultiRead) []kv.Range {
	spans := make([]kv.Range, len(g.Reads))
	for i := range g.Reads {
		spans[i] = g.Reads[i].Range
	}
	return spans
}

// pastSpans returns the ranges that g reads at past revisions.
func pastSpans(g *wire.MultiRead) []kv.Range {
	var spans []kv.Range
	for i := range g.Reads {
		if g.Reads[i].Revision != 0 {
			spans = append(spans, g.Reads[i].Range)
		}
	}
	return spans
}

func lockSpans(list []wire.Lock) []kv.Range {
	spans := make([]kv.Range, len(list))
	for i := range list {
		spans[i] = list[i].Range
	}
	return spans
}

// apply stores a transaction's locks.
func (p *prepares) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	rec, err := decodePrepare(body)
	if err != nil {
		return err
	}
	h := p.locks.txns[rec.txn]
	if h == nil {
		h = &txnLocks{prepareRecord: *rec}
		p.locks.add(h)
	}
	if h.prepareIndex != 0 {
		return fmt.Errorf("transaction %v is prepared twice", rec.txn)
	}
	h.prepareIndex = e.GetIndex()
	value := append(binary.AppendUvarint(nil, h.prepareIndex), body...)
	return b.Set(txnKey(p.cfg.Shard, keyspace.KindPrepare, rec.txn), value)
}
