package replica

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// decisions has the outcomes of the transactions whose primary shard this is.
type decisions struct {
	noops
	*group
	locks     *locks
	prepares  *prepares
	reads     *reads
	revisions *Revisions
	clearings *clearings
	feed      *eventFeed
	deposits  *deposits
	outcomes  map[wire.TxnID]*outcome
	// lastAborts are kept for ever. order has all other outcomes, which are forgotten in order.
	lastAborts lastAborts
	order      []*outcome
	// settled is how many of the first outcomes this leader has seen confirmed. There may be a
	// hundred thousand, which a tick need not visit.
	settled int
	// pendingAborts are unknown transactions for which an abort is proposed.
	pendingAborts map[wire.TxnID]bool
	// answers are sent once the batch is committed.
	answers []Answer
}

// load reads the outcomes from the engine.
func (d *decisions) load() error {
	d.outcomes, d.order, d.settled = map[wire.TxnID]*outcome{}, nil, 0
	d.lastAborts, d.pendingAborts = lastAborts{}, map[wire.TxnID]bool{}
	return d.eachRecord(keyspace.KindOutcome, func(_, value []byte) error {
		rec, err := decodeDecide(value)
		if err == nil {
			d.add(rec)
		}
		return err
	})
}

// stepDown drops the leader's state of outcomes.
func (d *decisions) stepDown(*Output) {
	for _, o := range d.order {
		o.since, o.asked, o.forgetting, o.parts = 0, 0, false, nil
	}
	d.settled = 0
	clear(d.pendingAborts)
}

// pending is true until all shards have confirmed the outcomes to the leader. Then these
// are only kept for a while.
func (d *decisions) pending() bool {
	return d.role.leader && (len(d.pendingAborts) > 0 || len(d.unsettled()) > 0)
}

// unsettled returns the outcomes from the first that this leader has not seen confirmed.
func (d *decisions) unsettled() []*outcome {
	for ; d.settled < len(d.order); d.settled++ {
		if o := d.order[d.settled]; o.unresolved || o.since == 0 {
			break
		}
	}
	return d.order[d.settled:]
}

// isOld reports whether the oldest outcome was kept for long enough.
func (d *decisions) isOld(now wire.Instant) bool {
	return len(d.order) > 0 && now > d.order[0].since+d.keepFor()
}

// keepFor returns how long a confirmed outcome is kept for its coordinator. Those of the system
// shard are large, and their coordinator is its own leader.
func (d *decisions) keepFor() wire.Instant {
	if d.cfg.Shard == kv.SystemShard {
		return 2 * d.timeout(abortAfter)
	}
	return wire.Instant(d.cfg.Timing.KeepOutcomes)
}

// submit commits a transaction in its primary shard, if it is still prepared. To answer
// that it is not, the replica must be certain to lead: a deposed leader may lack the
// prepare entry, and the commit record too.
func (d *decisions) submit(now wire.Instant, from Origin, req *wire.Decide, out *Output) {
	h, o := d.locks.txns[req.Txn], d.outcomeOf(req.Txn)
	if d.canServe() {
		d.revisions.AssignOwn(now, out) // evaluated transactions get theirs first
	}
	rev := d.revisions.source.commitRevision(req)
	switch {
	case !d.canServe():
		d.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case o != nil && o.answers(req):
		d.answer(from, outcomeResponse(o), out)
	case o != nil, h == nil || h.prepareIndex != req.PrepareIndex || h.primary != d.cfg.Shard:
		unknown := &wire.Outcome{State: wire.OutcomeAborted, Forgotten: true}
		d.reads.confirm(now, from, &wire.Response{Outcome: unknown}, out)
	case h.ended():
		h.waiting = append(h.waiting, from)
	case d.revisions.isFenced():
		d.fail(from, kv.ErrFenced, out)
	case rev == 0: // the coordinator does not know yet that it must ask the oracle
		d.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
	case d.refuseParts(h, from, rev, req.Effect, req.Others, out):
	default:
		rec := &decideRecord{
			txn: req.Txn, commit: true, revision: rev, effect: req.Effect, others: req.Others,
		}
		if !d.propose(h, rec.entry()) {
			d.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
			return
		}
		d.revisions.source.decided(rev)
		h.waiting = append(h.waiting, from)
	}
}

// propose proposes the entry that commits or aborts a transaction here.
func (d *decisions) propose(h *txnLocks, data []byte) bool {
	if h.unproposed { // an abort releases only the locks that are before it in the log
		h.unproposed = !d.proposeEntry(h.entry())
	}
	h.deciding = !h.unproposed && d.proposeEntry(data)
	return h.deciding
}

// refuseParts refuses a commit whose parts could not be applied, and reports whether it
// did. Such an entry would stop every replica at each start.
func (d *decisions) refuseParts(
	h *txnLocks, from Origin, rev kv.Revision, effect []byte, others []wire.Part, out *Output,
) bool {
	_, _, err := d.partOf(h, rev, effect)
	for i := range others {
		if _, bad := decodePart(rev, others[i].Effect); bad != nil {
			err = fmt.Errorf("part of shard %v: %w", others[i].Shard, bad)
		}
	}
	if err != nil {
		d.fail(from, kv.Invalid("transaction %v: %v", h.txn, err), out)
	}
	return err != nil
}

// submitResolve applies a transaction's part, or releases its locks. The request comes
// from the primary shard after its commit record, or from the coordinator of an aborted
// transaction. The primary shard deletes an outcome that is confirmed here, so a
// confirmation must be certain.
func (d *decisions) submitResolve(now wire.Instant, from Origin, s *wire.Resolve, out *Output) {
	h := d.locks.txns[s.Txn]
	d.prepares.dropWaiter(s.Txn)
	switch {
	// The sequencer takes a confirmed abort to mean that the shard gives locks again.
	case !d.canServe(), h == nil && !s.Commit && d.role.pause != notPaused:
		d.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case h == nil || s.PrepareIndex != 0 && h.prepareIndex != 0 && h.prepareIndex != s.PrepareIndex:
		d.reads.confirm(now, from, &wire.Response{Outcome: &wire.Outcome{}}, out)
	case s.PrepareIndex != 0 && h.prepareIndex == 0:
		d.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case h.ended():
		h.waiting = append(h.waiting, from)
	case s.Commit && d.refuseParts(h, from, s.Revision, s.Effect, nil, out):
	default:
		rec := &resolveRecord{
			txn: s.Txn, prepareIndex: h.prepareIndex, commit: s.Commit, revision: s.Revision,
			effect: s.Effect,
		}
		if !d.propose(h, rec.entry()) {
			d.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
			return
		}
		h.waiting = append(h.waiting, from)
	}
}

// outcomeResponse is the response with an outcome, without effects.
func outcomeResponse(o *outcome) *wire.Response {
	return &wire.Response{Outcome: &wire.Outcome{State: o.state, Revision: o.revision}}
}

// apply stores a transaction's outcome, and applies its part in this shard.
func (d *decisions) apply(b engine.Batch, _ *raftpb.Entry, body []byte) error {
	rec, err := decodeDecide(body)
	if err != nil {
		return err
	}
	h := d.locks.txns[rec.txn]
	if rec.commit {
		if h == nil || h.prepareIndex == 0 {
			return fmt.Errorf("transaction %v commits, but is not prepared", rec.txn)
		}
		if err := d.applyPart(b, h, rec.revision, rec.effect); err != nil {
			return err
		}
	} else if h != nil {
		rec.others = []wire.Part{{Shard: d.cfg.Shard, PrepareIndex: h.prepareIndex}}
		body = appendDecide(nil, rec)
	}
	if err := b.Set(txnKey(d.cfg.Shard, keyspace.KindOutcome, rec.txn), body); err != nil {
		return err
	}
	delete(d.pendingAborts, rec.txn)
	o := d.add(rec)
	if d.role.leader && rec.commit {
		o.parts = rec.others
	}
	if h == nil {
		return nil
	}
	return d.applyRelease(b, h, outcomeResponse(o))
}

// applyResolve commits or aborts a transaction here. If its locks are gone, nothing
// happens.
func (d *decisions) applyResolve(b engine.Batch, _ *raftpb.Entry, body []byte) error {
	rec, err := decodeResolve(body)
	if err != nil {
		return err
	}
	h := d.locks.txns[rec.txn]
	if h == nil || h.prepareIndex == 0 || h.clear != nil ||
		rec.prepareIndex != 0 && rec.prepareIndex != h.prepareIndex {
		return nil
	}
	if rec.commit {
		if err := d.applyPart(b, h, rec.revision, rec.effect); err != nil {
			return err
		}
	}
	return d.applyRelease(b, h, &wire.Response{Outcome: &wire.Outcome{}})
}

// applyPart writes a transaction's part in this shard, at its revision.
func (d *decisions) applyPart(b engine.Batch, h *txnLocks, rev kv.Revision, effect []byte) error {
	parts, ranges, err := d.partOf(h, rev, effect)
	if err != nil {
		return err
	}
	d.deposits.spend(h.deposits, rev, effect)
	for _, p := range parts {
		if err := d.applyWrites(b, rev+kv.Revision(p.Offset), p.Part); err != nil {
			return err
		}
	}
	if len(ranges) > 0 {
		return d.clearings.begin(b, h, rev, ranges)
	}
	if mvcc.IsMixed(effect) {
		d.revisions.source.cleared(rev)
	}
	return nil
}

// applyWrites writes the keys that a part lists.
func (d *decisions) applyWrites(b engine.Batch, rev kv.Revision, part mvcc.Part) error {
	if err := d.write(b, rev, part); err != nil {
		return err
	}
	d.state.applied.Revision = max(d.state.applied.Revision, rev)
	d.feed.applied(rev, part.Writes, part.Subs)
	return nil
}

// partOf decodes a transaction's part, and checks that it can be applied.
func (d *decisions) partOf(
	h *txnLocks, rev kv.Revision, effect []byte,
) ([]mvcc.BatchPart, []mvcc.ClearRange, error) {
	parts, err := decodePart(rev, effect)
	if err != nil || len(effect) == 0 {
		return nil, nil, err
	}
	if rev <= h.lower || rev <= d.closed.upTo {
		return nil, nil, fmt.Errorf(
			"transaction %v commits at %v, but %v is closed, its bound is %v",
			h.txn, rev, d.closed.upTo, h.lower)
	}
	ranges, err := h.rangesToClear(rev, effect)
	return parts, ranges, errors.Join(err, h.setValues(parts))
}

// decodePart decodes and checks an effect, which may be empty. It returns the writes that it
// lists, by revision.
func decodePart(rev kv.Revision, effect []byte) ([]mvcc.BatchPart, error) {
	if len(effect) == 0 && rev >= 0 && rev <= kv.RevisionMax {
		return nil, nil
	}
	if _, ok, err := mvcc.DecodeClear(effect); ok {
		return nil, errors.Join(err, (&mvcc.Part{}).Check(rev))
	}
	if mvcc.IsMixed(effect) {
		// Each write is a part, since cleared keys may get the positions between two.
		m, err := mvcc.DecodeMixed(effect, rev)
		parts := make([]mvcc.BatchPart, len(m.Writes))
		for i := range parts {
			parts[i].Part = mvcc.Part{Writes: m.Writes[i : i+1], Subs: m.Subs[i : i+1]}
		}
		return parts, err
	}
	parts, err := mvcc.DecodeBatch(effect)
	for i := 0; i < len(parts) && err == nil; i++ {
		err = parts[i].Check(rev + kv.Revision(parts[i].Offset))
	}
	return parts, err
}

// applyRelease answers the requests that wait for the outcome, and releases the locks,
// unless the range is still being cleared.
func (d *decisions) applyRelease(b engine.Batch, h *txnLocks, resp *wire.Response) error {
	for _, asker := range h.waiting {
		d.answers = append(d.answers, asker.Answer(*resp))
	}
	if w := h.preparing; w != nil {
		d.answers = append(d.answers, w.origin.Answer(wire.Response{Code: wire.CodeAborted}))
	}
	h.waiting, h.preparing = nil, nil
	if h.clear != nil {
		return nil
	}
	d.locks.release(h)
	return d.deleteRecord(b, keyspace.KindPrepare, h.txn)
}

// committed sends the answers that waited for the batch.
func (d *decisions) committed(_ wire.Instant, out *Output) {
	out.Answers = append(out.Answers, d.answers...)
	d.answers = nil
}
