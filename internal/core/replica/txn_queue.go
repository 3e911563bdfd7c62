package replica

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// pendingTxn is a transaction that the leader has not answered yet.
type pendingTxn struct {
	// seq orders all transactions and reads of this replica. It never decreases, even
	// in later terms.
	seq    uint64
	origin Origin
	since  wire.Instant
	req    *kv.TxnRequest
	// bytes is its size in memory, effect the part of it that goes into the log.
	bytes, effect int
	// current is the highest revision that it may name, 0 if it names none.
	current kv.Revision
	// term is the term in which it was proposed, index the index of its log entry, 0
	// until Raft has appended it. firstInEntry means that it is the first transaction
	// of the entry.
	term, index  uint64
	firstInEntry bool
	eval         mvcc.Evaluation
	// refused is the error of a transaction that the current keys don't allow. It is
	// sent like a result, once the writes in flight that led to it are committed: they
	// may still be lost.
	refused error
	// rev is the revision of its writes, or of its reads if it writes nothing. 0 until
	// assigned.
	rev kv.Revision
	// bumpTo is the least revision that it gets, if it is there to skip revisions.
	bumpTo kv.Revision
	// small is set if it names only a few single keys. It is then evaluated in one part.
	small bool
	// overdraft is by how much the queue may have exceeded its time slice for it to run.
	overdraft int
	progress  mvcc.Progress
}

func (it *pendingTxn) writes() bool { return len(it.eval.Writes) > 0 || it.bumpTo != 0 }

// queue holds the transactions of a leader in the order of their arrival:
//
//	arrived ──evaluate──> evaluated ──revision, propose──> inflight ──applied──> answered
//
// Everything in evaluated and inflight that writes is in the overlay.
type queue struct {
	noops
	*group
	proposals *proposals
	revisions *Revisions
	reads     *reads
	locks     *locks
	leases    mvcc.Leases
	overlay   *mvcc.Overlay
	// arrived wait for evaluation: the replica does not serve yet, a compare needs a
	// revision that is not assigned yet, too much is in flight, or the time slice is over.
	arrived []*pendingTxn
	// blocked wait for the locks of a transaction over several shards, or for a long one.
	blocked []*pendingTxn
	// long did not finish in one part, and held has the keys of the first: see txn_long.go.
	long []*pendingTxn
	held *lockSet
	// evaluated wait for a revision. The first ones may have it.
	evaluated []*pendingTxn
	// bytes is the size of all transactions in the queue, logBytes the size of the log
	// effects of evaluated and inflight.
	bytes, logBytes int
	// spent is the cost of the evaluations in this time slice. Without that limit, hundreds of
	// large transactions would delay heartbeats until another replica is elected.
	spent int
	// writesPaused means that writes wait (PauseWrites).
	writesPaused bool
}

func (q *queue) len() int {
	return len(q.arrived) + len(q.blocked) + len(q.long) + len(q.evaluated) +
		len(q.proposals.inflight)
}

// release subtracts a transaction's size.
func (q *queue) release(it *pendingTxn) {
	q.bytes -= it.bytes
	q.logBytes -= it.effect
}

func (q *queue) submit(now wire.Instant, from Origin, req *kv.TxnRequest, out *Output) {
	if !q.covers(mvcc.Spans(req)) {
		q.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
		return
	}
	if mvcc.ReadOnly(req) || mvcc.HasRevision(req) {
		q.reads.add(&read{
			seq: q.nextSeq(), origin: from, since: now, txn: req, spans: mvcc.Spans(req),
			evaluate: !mvcc.ReadOnly(req),
		})
		return
	}
	q.enqueue(now, from, req, 0, out)
}

// enqueue adds a transaction that may write. If it reads the past, current is the
// revision taken for it: a read at a higher one is refused.
func (q *queue) enqueue(
	now wire.Instant, from Origin, req *kv.TxnRequest, current kv.Revision, out *Output,
) {
	if q.IsOutdated(from) { // it has waited since before the fence
		q.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
		return
	}
	if q.revisions.isFenced() {
		q.fail(from, kv.ErrFenced, out)
		return
	}
	it := &pendingTxn{
		seq: q.nextSeq(), origin: from, since: now, req: req, current: current,
		bytes: req.Size(), small: isSmall(req),
	}
	from.Timer.Enter(wire.StageAdmission)
	q.bytes += it.bytes
	if it.small && q.isSliceOver(0) && q.mayEvaluate() { // it overtakes the backlog
		q.arrived, it.overdraft = slices.Insert(q.arrived, 0, it), math.MaxInt
	} else {
		q.arrived = append(q.arrived, it)
	}
	q.evaluate(out)
}

// submitBump skips revisions in a shard that counts by itself. It takes the way of a write, with
// an empty effect.
func (q *queue) submitBump(now wire.Instant, from Origin, to kv.Revision, out *Output) {
	q.arrived = append(q.arrived, &pendingTxn{
		seq: q.nextSeq(), origin: from, since: now, req: &kv.TxnRequest{},
		bumpTo: min(to, kv.BumpMax),
	})
	q.evaluate(out)
}

// reaches reports whether a revision is assigned, or an evaluated bump will skip to it.
func (q *queue) reaches(rev kv.Revision) bool {
	return rev <= q.revisions.lastAssigned ||
		slices.ContainsFunc(q.evaluated, func(it *pendingTxn) bool { return it.bumpTo >= rev })
}

// unblock puts the transactions that waited for locks before all others.
func (q *queue) unblock() { q.arrived, q.blocked = append(q.blocked, q.arrived...), nil }

// hasLogRoom reports whether more may be proposed. Transactions wait before they are
// evaluated, where they can still be refused, so that the log never has a long queue.
func (q *queue) hasLogRoom() bool { return q.logBytes < q.cfg.Bounds.InFlightBytesMax }

// mayEvaluate reports whether nothing keeps all transactions waiting.
func (q *queue) mayEvaluate() bool {
	return q.canServe() && !q.writesPaused && q.role.pause == notPaused && q.hasLogRoom() &&
		!q.revisions.source.undecided()
}

// evaluate evaluates the arrived transactions in order, until the time slice ends.
func (q *queue) evaluate(out *Output) {
	for len(q.arrived) > 0 && q.mayEvaluate() {
		it := q.arrived[0]
		if q.locks.blocksTxn(it.req) || q.writesHeld(it.req) {
			// If it then also waited for a time slice, others could take the locks again.
			it.overdraft = max(it.overdraft, q.cfg.Bounds.Slice.KeysMax)
			q.arrived, q.blocked = q.arrived[1:], append(q.blocked, it)
			it.origin.Timer.Enter(wire.StageLocks)
			continue
		}
		if q.isSliceOver(it.overdraft) {
			return
		}
		eval, err := q.evaluatePart(it)
		if errors.Is(err, mvcc.ErrPending) {
			it.progress = mvcc.Progress{}
			return // until the revision in its compare is known
		}
		q.spent += max(it.progress.Cost(), cost.Seek)
		q.arrived[0] = nil // or the array would keep the request in memory
		q.arrived = q.arrived[1:]
		if errors.Is(err, mvcc.ErrUnfinished) {
			q.suspend(it)
		} else {
			q.accept(it, eval, err, out)
		}
	}
}

func (q *queue) isSliceOver(overdraft int) bool {
	return q.spent-overdraft >= q.cfg.Bounds.Slice.KeysMax
}

// isSmall reports whether a transaction has only a few compares and operations, on single keys.
func isSmall(req *kv.TxnRequest) bool {
	const stepsMax = 4
	comparesRange := func(c kv.Compare) bool { return len(c.RangeEnd) > 0 }
	isWide := func(op kv.Op) bool {
		return op.Txn != nil || op.Range != nil && !op.Range.IsPoint() ||
			op.Delete != nil && !op.Delete.IsPoint()
	}
	return len(req.Compares)+len(req.Success)+len(req.Failure) <= stepsMax &&
		!slices.ContainsFunc(req.Compares, comparesRange) &&
		!slices.ContainsFunc(req.Success, isWide) && !slices.ContainsFunc(req.Failure, isWide)
}

func (q *queue) hasWork() bool { return len(q.arrived) > 0 && q.isSliceOver(0) || q.canResume() }

// work begins a time slice, for the transactions that the last one left over and for a part of a
// long one. It reports whether there were any.
func (q *queue) work(now wire.Instant, out *Output) bool {
	worked := q.hasWork()
	if q.spent = 0; !worked {
		return false
	}
	if q.evaluate(out); q.canResume() {
		q.resume(now, out)
	}
	return true
}

// evaluatePart runs a transaction on what is applied and on the writes in flight.
func (q *queue) evaluatePart(it *pendingTxn) (mvcc.Evaluation, error) {
	it.seq = q.nextSeq()
	budget := q.cfg.Bounds.PartKeysMax
	if it.small {
		budget = math.MaxInt
	}
	it.progress.NextPart(budget)
	view := mvcc.View{
		Reader: q.cfg.Engine, Derived: q.derived, Overlay: q.overlay,
		Current: q.currentFor(it), Compacted: q.revisions.floorFor(it.current),
		BytesMax: q.cfg.Bounds.AnswerBytesMax, Leases: q.leases, Cleared: q.locks.cleared(),
		Assigned: max(q.revisions.lastAssigned, 1), Progress: &it.progress,
		ClearedMax: q.cfg.Bounds.ClearedKeysMax, KeptMax: q.cfg.Bounds.KeptBytesMax,
	}
	return mvcc.Evaluate(view, it.req, mvcc.Provisional(it.seq))
}

// accept takes the result of an evaluation: the transaction fails, or waits for a revision.
func (q *queue) accept(it *pendingTxn, eval mvcc.Evaluation, err error, out *Output) {
	effect := mvcc.EffectBytes(eval.Writes)
	if err == nil {
		err = q.cfg.Bounds.CheckEffect(effect)
	}
	if dependsOnState(err) {
		it.refused, eval, effect, err = err, mvcc.Evaluation{}, 0, nil
	}
	if err != nil {
		q.release(it)
		q.failTxn(it.origin, err, out)
		return
	}
	it.origin.Timer.Enter(wire.StageQuorum)
	it.eval = eval
	it.effect = effect
	it.bytes += effect
	q.bytes += effect
	q.logBytes += effect
	if it.bumpTo != 0 && q.reaches(it.bumpTo) {
		it.bumpTo = 0 // a repeated bump only waits for the first
	}
	if it.writes() {
		q.overlay.Add(it.seq, mvcc.Provisional(it.seq), it.eval.Writes)
		q.revisions.unnumbered++
	}
	q.evaluated = append(q.evaluated, it)
}

// dependsOnState reports whether a transaction failed because of the stored keys, not
// because of the request itself.
func dependsOnState(err error) bool {
	return errors.Is(err, kv.ErrKeyNotFound) || errors.Is(err, kv.ErrFutureRevision) ||
		errors.Is(err, kv.ErrTooLarge) || errors.Is(err, kv.ErrDuplicateKey)
}

// currentFor returns the current revision as a transaction may see it.
func (q *queue) currentFor(it *pendingTxn) kv.Revision {
	if it.current != 0 {
		return it.current
	}
	return max(q.revisions.lastAssigned, q.state.applied.Revision)
}

// drop answers all transactions that are not proposed with an error.
func (q *queue) drop(code wire.Code, out *Output) {
	for _, it := range q.takeUnproposed() {
		q.answer(it.origin, &wire.Response{Code: code, Leader: q.Leader()}, out)
	}
}

// takeUnproposed removes and returns all transactions that are not proposed. They have had no
// effect, and must leave the overlay (invariant 3).
func (q *queue) takeUnproposed() []*pendingTxn {
	all := slices.Concat(q.evaluated, q.arrived, q.blocked, q.takeLong())
	for _, it := range all {
		q.release(it)
	}
	if len(q.evaluated) > 0 {
		q.overlay.DropFrom(q.evaluated[0].seq)
	}
	q.evaluated, q.arrived, q.blocked = nil, nil, nil
	q.revisions.drop()
	return all
}

// refuseOthers refuses the transactions on keys that now belong to another shard.
func (q *queue) refuseOthers(out *Output) {
	q.arrived = append(q.takeLong(), q.arrived...)
	for _, list := range []*[]*pendingTxn{&q.arrived, &q.blocked} {
		*list = slices.DeleteFunc(*list, func(it *pendingTxn) bool {
			if q.takes(it.origin, mvcc.Spans(it.req)) {
				return false
			}
			q.release(it)
			q.answer(it.origin, &wire.Response{Code: wire.CodeWrongShard}, out)
			return true
		})
	}
}

// committed evaluates the transactions that waited for others to be applied.
func (q *queue) committed(_ wire.Instant, out *Output) { q.evaluate(out) }

// stepDown drops the transactions that are not proposed.
func (q *queue) stepDown(out *Output) {
	q.drop(wire.CodeNotLeader, out)
	q.overlay.Clear()
}

func (q *queue) pending() bool { return q.len() > 0 }

// tick refuses the transactions that have waited too long.
func (q *queue) tick(now wire.Instant, out *Output) {
	q.blocked = slices.DeleteFunc(q.blocked, func(it *pendingTxn) bool {
		if !q.expires(now, it.since) {
			return false
		}
		q.release(it)
		q.fail(it.origin, kv.ErrTimeout, out)
		return true
	})
	for len(q.long) > 0 && q.expires(now, q.long[0].since) {
		q.release(q.long[0])
		q.fail(q.long[0].origin, kv.ErrTimeout, out)
		q.nextLong(now, out)
	}
	if len(q.evaluated) > 0 && q.expires(now, q.evaluated[0].since) ||
		len(q.arrived) > 0 && q.expires(now, q.arrived[0].since) {
		q.expire(now, out)
	}
}

// expireAhead is the part of the timeout by which expire refuses transactions early.
const expireAhead = 4

// expire is called when the first transaction is too old, as when the oracle does not answer. The
// others were evaluated on top of it, so they begin anew. Those with little time left are refused
// too, or all would be evaluated again at each tick.
func (q *queue) expire(now wire.Instant, out *Output) {
	soon := now + wire.Instant(q.cfg.Timing.RequestTimeout/expireAhead)
	all := q.takeUnproposed()
	slices.SortStableFunc(all, func(a, b *pendingTxn) int { return cmp.Compare(a.since, b.since) })
	for _, it := range all {
		if q.expires(soon, it.since) {
			q.answer(it.origin, &wire.Response{Code: wire.CodeTimeout, Leader: q.Leader()}, out)
		} else {
			q.enqueue(it.since, it.origin, it.req, it.current, out)
		}
	}
}

// failTxn answers a transaction with an error. If a put names a lease that is not
// active here, the answer names it.
func (q *queue) failTxn(to Origin, err error, out *Output) {
	var inactive *mvcc.InactiveLease
	if !errors.As(err, &inactive) {
		q.fail(to, err, out)
		return
	}
	q.answer(to, &wire.Response{
		Code: wire.CodeLeaseInactive, Text: err.Error(),
		Lease: &wire.LeaseResponse{Lease: kv.Lease{ID: inactive.ID}},
	}, out)
}

// pendingUpTo reports whether some write up to and including seq is not applied yet.
func (q *queue) pendingUpTo(seq uint64) bool {
	if len(q.proposals.inflight) > 0 {
		return q.proposals.inflight[0].seq <= seq
	}
	for _, it := range q.evaluated {
		if it.writes() {
			return it.seq <= seq
		}
	}
	return false
}

// needsRevisionUpTo reports whether an evaluated transaction up to and including seq
// has no revision yet.
func (q *queue) needsRevisionUpTo(seq uint64) bool {
	return len(q.evaluated) > 0 && q.evaluated[0].seq <= seq
}
