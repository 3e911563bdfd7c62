package replica

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// propose proposes all transactions with a revision, in one message to Raft. Read-only
// transactions are answered once all writes that they saw are applied.
func (q *queue) propose(now wire.Instant, out *Output) {
	ready := 0
	for ready < len(q.evaluated) && q.evaluated[ready].rev != 0 {
		ready++
	}
	if ready > 0 && q.revisions.isFenced() {
		q.drop(wire.CodeFenced, out)
		return
	}
	batch := q.evaluated[:ready]
	entries := q.entries(batch)
	if len(entries) > 0 && !q.proposeEntries(entries) {
		q.drop(wire.CodeRetry, out)
		return
	}
	q.evaluated = q.evaluated[ready:]
	q.locks.prepares.proposeDue()
	for _, it := range batch {
		it.eval.SetRevision(it.rev)
		if !it.writes() {
			q.finishReadOnly(now, it, out)
			continue
		}
		q.proposals.add(it)
	}
	clear(batch)
}

// entries encodes the effects of transactions, in as few entries as their size allows.
func (q *queue) entries(batch []*pendingTxn) []*raftpb.Entry {
	var list []*raftpb.Entry
	var buf []byte
	for i, it := range batch {
		if !it.writes() {
			continue
		}
		if len(buf) == 0 {
			buf = append(make([]byte, 0, q.entrySize(batch[i:])), kindEffects)
			it.firstInEntry = true
		}
		buf = appendEffect(buf, effect{seq: it.seq, rev: it.rev, writes: it.eval.Writes})
		if len(buf) >= q.cfg.Bounds.EntryBytesMax {
			list, buf = append(list, &raftpb.Entry{Data: buf}), nil
		}
	}
	if len(buf) > 0 {
		list = append(list, &raftpb.Entry{Data: buf})
	}
	return list
}

// entrySize returns the approximate size of the first entry for a batch.
func (q *queue) entrySize(batch []*pendingTxn) int {
	const fixed = 24 // bytes of an effect besides its writes
	size := 1
	for _, it := range batch {
		if !it.writes() {
			continue
		}
		if size += it.effect + fixed; size >= q.cfg.Bounds.EntryBytesMax {
			break
		}
	}
	return size
}

// finishReadOnly turns a transaction without writes into a read with a known result. It
// waits for the writes in flight that it saw.
func (q *queue) finishReadOnly(now wire.Instant, it *pendingTxn, out *Output) {
	q.release(it)
	rd := &read{
		seq: it.seq, origin: it.origin, since: it.since, at: it.rev,
		result: &wire.Response{Txn: &it.eval.Response},
	}
	if it.refused != nil {
		rd.result = &wire.Response{Code: wire.CodeOf(it.refused), Text: it.refused.Error()}
	}
	if n := len(q.proposals.inflight); n > 0 {
		rd.wait = q.proposals.inflight[n-1].seq
		q.reads.park(rd, forWrites)
		return
	}
	q.reads.carryOut(now, rd, out)
}

// proposals has the transactions in flight: proposed, but not answered.
type proposals struct {
	noops
	*group
	queue *queue
	feed  *eventFeed
	// inflight are ordered by term and seq. After a loss of leadership they stay until
	// the log shows whether they were committed.
	inflight []*pendingTxn
	// applied are the first ones of inflight that are applied, but not answered.
	// superseded are proposals that can't be committed any more.
	applied, superseded []*pendingTxn
}

// add adds a transaction that was just proposed.
func (p *proposals) add(it *pendingTxn) {
	it.term = p.role.term
	p.inflight = append(p.inflight, it)
}

// apply applies the effects of transactions. It writes their history last: the engine inserts
// neighboring keys faster if they follow one another.
func (p *proposals) apply(b engine.Batch, e *raftpb.Entry, body []byte) error {
	effects, err := appendDecodedEffects(make([]effect, 0, 64), body) // on the stack
	if err != nil {
		return err
	}
	for _, eff := range effects {
		if eff.rev <= p.state.applied.Ordered {
			return fmt.Errorf("%w: %v follows %v", errOutOfOrder, eff.rev, p.state.applied.Ordered)
		}
		if err := p.writeVersions(b, eff.rev, mvcc.Part{Writes: eff.writes}); err != nil {
			return err
		}
		p.queue.locks.notePut(eff.writes)
		p.state.applied.Ordered = eff.rev
		p.state.applied.Revision = max(p.state.applied.Revision, eff.rev)
		p.feed.applied(eff.rev, eff.writes, nil)
		p.markApplied(e.GetTerm(), eff.seq)
	}
	for _, eff := range effects {
		if err := p.writeIndexes(b, eff.rev, mvcc.Part{Writes: eff.writes}); err != nil {
			return err
		}
	}
	return nil
}

// markApplied marks the oldest proposal as applied, if it is this one.
func (p *proposals) markApplied(term, seq uint64) {
	next := len(p.applied)
	if next < len(p.inflight) && p.inflight[next].term == term && p.inflight[next].seq == seq {
		p.applied = p.inflight[:next+1]
	}
}

// dropSuperseded drops the proposals of earlier terms that are not applied before the
// first entry of a later term: they never will be.
func (p *proposals) dropSuperseded(term uint64) {
	rest := p.inflight[len(p.applied):]
	n := 0
	for n < len(rest) && rest[n].term < term {
		n++
	}
	if n > 0 {
		p.superseded = append(p.superseded, rest[:n]...)
		p.inflight = append(p.inflight[:len(p.applied):len(p.applied)], rest[n:]...)
		p.applied = p.inflight[:len(p.applied)]
	}
}

// committed answers the proposals that are applied, and those that never will be.
func (p *proposals) committed(_ wire.Instant, out *Output) {
	out.Answers = slices.Grow(out.Answers, len(p.applied))
	for _, it := range p.applied {
		p.queue.release(it)
		if p.role.leader && it.term == p.role.term {
			p.queue.overlay.Done(it.seq)
		}
		p.finish(it, out)
	}
	p.inflight, p.applied = p.inflight[len(p.applied):], nil
	for _, it := range p.superseded {
		p.queue.release(it)
		p.answer(it.origin, &wire.Response{Code: wire.CodeNotLeader, Leader: p.Leader()}, out)
	}
	p.superseded = nil
}

// finish answers a transaction that is applied.
func (p *proposals) finish(it *pendingTxn, out *Output) {
	p.answer(it.origin, &wire.Response{Txn: &it.eval.Response}, out)
	it.origin = Origin{}
}

// tick answers the transactions that have waited too long. They may still be committed.
func (p *proposals) tick(now wire.Instant, out *Output) {
	for _, it := range p.inflight {
		if !p.timedOut(now, it.since) {
			break
		}
		if it.origin.ID != 0 {
			p.fail(it.origin, kv.ErrUncertain, out)
			it.origin = Origin{}
		}
	}
}

// unanswered reports whether a former leader still has transactions to answer.
func (p *proposals) unanswered() bool {
	return !p.role.leader &&
		slices.ContainsFunc(p.inflight, func(it *pendingTxn) bool { return it.origin.ID != 0 })
}

// abandon answers all transactions: a snapshot has replaced the entries that would show
// their outcome.
func (p *proposals) abandon(out *Output) {
	for _, it := range p.inflight {
		p.fail(it.origin, kv.ErrUncertain, out)
		p.queue.release(it)
	}
	p.inflight = nil
}
