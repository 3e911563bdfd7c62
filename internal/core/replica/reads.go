package replica

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"

	"go.etcd.io/raft/v3"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// read is a read that the leader has not answered yet. It passes the lists of reads in
// this order, and skips those where it need not wait:
//
//	needRevision ──assignRevision──> blocked ──unlocked──> needWrites ──applied──> running
//	running ──result──> awaitingLease ──askQuorum──> awaitingQuorum ──confirmed──> answered
type read struct {
	seq    uint64
	origin Origin
	since  wire.Instant
	// The work to do is exactly one of rng, txn, multiRead and result.
	rng       *kv.RangeRequest
	multiRead *wire.MultiRead
	txn       *kv.TxnRequest
	// evaluate tells that txn may write. It only needs a revision first, to check the
	// revisions at which it asks to read.
	evaluate bool
	// closes tells that there is no request to answer: revision at is closed once the
	// leadership is confirmed.
	closes bool
	spans  []kv.Range
	// at is the revision to read at, 0 until known. taken tells that this replica asked
	// for it.
	at    kv.Revision
	taken bool
	// wait is the seq of the newest write that must be applied first.
	wait uint64
	// progress is how far its ranges are read. local tells that it is answered whether or
	// not this replica leads.
	progress mvcc.Progress
	local    bool
	// result is set once the read is done.
	result *wire.Response
}

// reads has the unanswered reads, in one list for each reason to wait.
type reads struct {
	noops
	*group
	queue   *queue
	locks   *locks
	closing *Closing
	sweep   *sweep
	// needRevision wait for the revision to read at, blocked for the locks of a
	// transaction over several shards, needWrites for writes to be applied. running are
	// long and read in parts. awaitingLease have their results, and wait for proof that
	// this replica still leads; for awaitingQuorum Raft is asking a quorum.
	needRevision, blocked, needWrites, running, awaitingLease, awaitingQuorum []*read
	// context identifies the last request to a quorum.
	context uint64
	// spent is the size of the responses since the last call of work. turnKeys counts the keys
	// that reads which began since have read in their first parts.
	spent, turnKeys int
}

// hasTurn reports whether a read may run now. A single key waits for no keys of others: it would
// then wait behind all long reads.
func (s *reads) hasTurn(rd *read) bool {
	turn := s.cfg.Bounds.Turn
	isKey := len(rd.spans) == 1 && rd.spans[0].IsPoint()
	return s.spent < turn.BytesMax && (isKey || s.turnKeys < turn.KeysMax)
}

func (s *reads) len() int {
	return len(s.needRevision) + len(s.blocked) + len(s.needWrites) + len(s.running) +
		len(s.awaitingLease) + len(s.awaitingQuorum)
}

func (s *reads) add(rd *read) { s.needRevision = append(s.needRevision, rd) }

// wants reports whether a read that arrived after upTo needs a revision.
func (s *reads) wants(upTo uint64) bool {
	return len(s.needRevision) > 0 && s.needRevision[len(s.needRevision)-1].seq > upTo
}

func (s *reads) submit(now wire.Instant, from Origin, req *wire.RangeAt, out *Output) {
	if !s.covers([]kv.Range{req.Range}) {
		s.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
		return
	}
	rd := &read{
		seq: s.nextSeq(), origin: from, since: now,
		rng: &req.RangeRequest, spans: []kv.Range{req.Range}, at: req.At,
	}
	if rd.at == 0 || !s.canServe() {
		s.add(rd)
		return
	}
	s.waitForWrites(now, rd, out)
}

// submitMultiRead reads several ranges at a given revision.
func (s *reads) submitMultiRead(now wire.Instant, from Origin, g *wire.MultiRead, out *Output) {
	spans := readSpans(g)
	if !s.covers(spans) || g.At == 0 {
		s.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
		return
	}
	rd := &read{seq: s.nextSeq(), origin: from, since: now, multiRead: g, spans: spans, at: g.At}
	if !s.canServe() {
		s.add(rd)
		return
	}
	s.waitForWrites(now, rd, out)
}

// assignRevision lets the reads up to and including a seq proceed at a revision.
func (s *reads) assignRevision(now wire.Instant, upTo uint64, at kv.Revision, out *Output) {
	list := s.needRevision
	s.needRevision = nil
	out.Answers = slices.Grow(out.Answers, len(list))
	var left []*read
	for _, rd := range list {
		switch {
		case rd.seq > upTo && rd.at == 0:
			left = append(left, rd)
			continue
		case rd.at == 0:
			rd.at, rd.taken = at, true
		}
		s.waitForWrites(now, rd, out)
	}
	s.needRevision = append(left, s.needRevision...)
}

// waitForWrites starts a read that has its revision. It waits for the writes in flight
// that overlap and may commit at or below that revision, which none does if it is closed. A
// transaction that writes and reads the past finds this shard's writes in the overlay.
func (s *reads) waitForWrites(now wire.Instant, rd *read, out *Output) {
	if s.locks.blocksRead(rd.spans, rd.at) {
		s.blocked = append(s.blocked, rd)
		return
	}
	if rd.evaluate {
		s.queue.enqueue(now, rd.origin, rd.txn, rd.at, out)
		return
	}
	if rd.at > s.closed.upTo {
		visible := s.queue.revisions.mayCommitAt(rd.at)
		for _, span := range rd.spans {
			if seq, ok := s.queue.overlay.LastOverlap(span, visible); ok {
				rd.wait = max(rd.wait, seq)
			}
		}
	}
	if rd.wait > 0 {
		s.needWrites = append(s.needWrites, rd)
		return
	}
	s.carryOut(now, rd, out)
}

// unblock lets the reads that waited for locks proceed.
func (s *reads) unblock(now wire.Instant, out *Output) {
	blocked := s.blocked
	s.blocked = nil
	for _, rd := range blocked {
		s.waitForWrites(now, rd, out)
	}
}

// committed runs the reads whose writes are applied.
func (s *reads) committed(now wire.Instant, out *Output) {
	var left []*read
	for _, rd := range s.needWrites {
		if s.queue.pendingUpTo(rd.wait) {
			left = append(left, rd)
			continue
		}
		s.carryOut(now, rd, out)
	}
	s.needWrites = left
}

// carryOut runs a read, and answers it if this replica certainly still leads. Work
// continues long ranges.
func (s *reads) carryOut(now wire.Instant, rd *read, out *Output) {
	if rd.result == nil && s.isCompacted(rd) {
		s.retryAtNewRevision(rd)
		return
	}
	if rd.rng != nil && rd.rng.Hold {
		s.sweep.holds.add(now, cmp.Or(rd.rng.Revision, rd.at))
	}
	before := s.spent
	if rd.result == nil && s.hasTurn(rd) {
		rd.result = s.result(rd)
	}
	switch {
	case rd.result == nil && s.spent-before >= s.cfg.Bounds.Turn.BytesMax:
		// It is complete after a few more parts. In turns, all reads would hold so much.
		s.running = slices.Insert(s.running, 0, rd)
	case rd.result == nil:
		s.running = append(s.running, rd)
	case rd.local:
		s.answer(rd.origin, rd.result, out)
	case s.HoldsLease(now):
		s.answerConfirmed(out)
		s.answer(rd.origin, rd.result, out)
	default:
		s.awaitingLease = append(s.awaitingLease, rd)
	}
}

// answerConfirmed answers the reads that waited for the lease, before any later one: an
// oracle's answer that arrives after a later one is dropped.
func (s *reads) answerConfirmed(out *Output) {
	for _, list := range [][]*read{s.awaitingQuorum, s.awaitingLease} {
		for _, rd := range list {
			if rd.closes {
				s.closing.confirmed(rd)
			}
			s.answer(rd.origin, rd.result, out)
			rd.origin = Origin{}
		}
	}
	s.awaitingLease = nil
}

// work runs a part of one long read, each in turn, or several short ones that exceeded
// the last turn. It reports whether there was anything to do.
func (s *reads) work(now wire.Instant, out *Output) bool {
	s.spent, s.turnKeys = 0, 0
	if len(s.running) == 0 {
		return false
	}
	for len(s.running) > 0 && s.hasTurn(s.running[0]) {
		rd := s.running[0]
		s.running[0] = nil // or the array would keep the result in memory
		s.running = s.running[1:]
		if s.carryOut(now, rd, out); rd.result == nil {
			break // a part of a long read is enough for a turn
		}
	}
	return true
}

// result runs a part of a read, and returns nil if another one is left.
func (s *reads) result(rd *read) *wire.Response {
	before, begun := rd.progress.Bytes(), rd.progress.Begun()
	rd.progress.NextPart(s.cfg.Bounds.PartKeysMax)
	resp, err := s.readPart(s.view(rd.at, rd.at, &rd.progress), rd)
	if !begun {
		s.turnKeys += rd.progress.Cost()
	}
	switch {
	case errors.Is(err, mvcc.ErrUnfinished):
		s.spent += rd.progress.Bytes() - before
		return nil
	case err != nil:
		return &wire.Response{Code: wire.CodeOf(err), Text: err.Error()}
	case resp.Range != nil:
		s.spent += resp.Range.Size()
	default:
		s.spent += rd.progress.Bytes()
	}
	return resp
}

// view returns the applied state at a revision; at 0 as of the last applied entry.
func (s *reads) view(at, current kv.Revision, progress *mvcc.Progress) mvcc.View {
	return mvcc.View{
		Reader: s.cfg.Engine, Derived: s.derived, Counts: s.counts, At: at, Current: current,
		Compacted: s.queue.revisions.floorFor(current), Closed: s.closed.upTo,
		BytesMax: s.cfg.Bounds.AnswerBytesMax,
		Cleared:  s.locks.cleared(), Progress: progress,
	}
}

func (s *reads) readPart(view mvcc.View, rd *read) (*wire.Response, error) {
	switch {
	case rd.multiRead != nil:
		results, err := view.MultiRead(rd.multiRead)
		return &wire.Response{MultiRead: &results}, err
	case rd.txn != nil:
		eval, err := mvcc.Evaluate(view, rd.txn, 0)
		eval.SetRevision(rd.at)
		return &wire.Response{Txn: &eval.Response}, err
	}
	if rd.rng.Hold {
		view.Compacted = s.sweep.intactFrom()
	}
	resp, err := view.Range(*rd.rng)
	resp.Revision = rd.at
	return &wire.Response{Range: &resp}, err
}

// askQuorum makes Raft confirm the leadership for all reads that wait for proof. One
// request is pending at a time, and a context is never reused.
func (s *reads) askQuorum() {
	if len(s.awaitingLease) == 0 || len(s.awaitingQuorum) > 0 || !s.role.serving {
		return
	}
	s.awaitingQuorum, s.awaitingLease = s.awaitingLease, nil
	s.context++
	s.raft.ReadIndex(binary.BigEndian.AppendUint64(nil, s.context))
}

// askAgain makes askQuorum ask Raft again after a change of members: otherwise Raft
// would wait for a removed member.
func (s *reads) askAgain() {
	s.awaitingLease = append(s.awaitingQuorum, s.awaitingLease...)
	s.awaitingQuorum = nil
}

// quorumConfirmed answers the reads for which a quorum has confirmed the leadership.
func (s *reads) quorumConfirmed(states []raft.ReadState, out *Output) {
	for _, state := range states {
		if len(state.RequestCtx) != 8 || binary.BigEndian.Uint64(state.RequestCtx) != s.context {
			continue
		}
		for _, rd := range s.awaitingQuorum {
			if rd.closes {
				s.closing.confirmed(rd)
			}
			s.answer(rd.origin, rd.result, out)
		}
		s.awaitingQuorum = nil
	}
}

// confirm sends resp once it is certain that this replica led after the call. The
// oracle takes a revision first, then calls Confirm.
func (s *reads) confirm(now wire.Instant, to Origin, resp *wire.Response, out *Output) {
	s.carryOut(now, &read{seq: s.nextSeq(), origin: to, since: now, result: resp}, out)
}

func (s *reads) pending() bool { return s.len() > 0 }

// tick refuses the reads that have waited too long.
func (s *reads) tick(now wire.Instant, out *Output) {
	for _, list := range []*[]*read{
		&s.needRevision, &s.blocked, &s.needWrites, &s.running, &s.awaitingLease,
	} {
		for len(*list) > 0 && s.timedOut(now, (*list)[0].since) {
			s.fail((*list)[0].origin, kv.ErrTimeout, out)
			(*list)[0] = nil
			*list = (*list)[1:]
		}
	}
	for _, rd := range s.awaitingQuorum {
		if s.timedOut(now, rd.since) {
			s.fail(rd.origin, kv.ErrTimeout, out)
			rd.origin = Origin{}
		}
	}
}

// stepDown refuses all reads.
func (s *reads) stepDown(out *Output) { s.refuseAll(out) }

// refuseAll answers all reads with "not the leader".
func (s *reads) refuseAll(out *Output) {
	for _, list := range [][]*read{
		s.needRevision, s.blocked, s.needWrites, s.running, s.awaitingLease, s.awaitingQuorum,
	} {
		for _, rd := range list {
			s.refuse(rd.origin, out)
		}
	}
	s.needRevision, s.blocked, s.needWrites, s.running = nil, nil, nil, nil
	s.awaitingLease, s.awaitingQuorum = nil, nil
}

// refuseOthers refuses the reads of keys that now belong to another shard.
func (s *reads) refuseOthers(out *Output) {
	for _, list := range []*[]*read{&s.needRevision, &s.blocked, &s.needWrites, &s.running} {
		*list = slices.DeleteFunc(*list, func(rd *read) bool {
			if s.covers(rd.spans) {
				return false
			}
			s.answer(rd.origin, &wire.Response{Code: wire.CodeWrongShard}, out)
			return true
		})
	}
}

// submitLocal reads this replica's own state, whether or not it leads. With At 0 it reads
// at the highest revision that is complete here.
func (s *reads) submitLocal(now wire.Instant, from Origin, req *wire.RangeAt, out *Output) {
	at := req.At
	if at == 0 {
		at = s.closed.upTo
	}
	switch {
	case s.role.installing > 0 || s.state.applied.Index == 0:
		s.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case !s.covers([]kv.Range{req.Range}):
		s.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
	case at > s.closed.upTo, req.At == 0 && req.Revision == 0 && at < s.state.compacted:
		s.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case s.len() >= s.cfg.Bounds.QueueMax:
		s.fail(from, kv.ErrTooManyRequests, out)
	default:
		s.carryOut(now, &read{
			seq: s.nextSeq(), origin: from, since: now,
			rng: &req.RangeRequest, spans: []kv.Range{req.Range}, at: at, local: true,
		}, out)
	}
}

// isCompacted reports whether a read's assigned revision was compacted before the read
// began. Once it has begun, the sweep waits for it. A read at a requested revision is
// refused instead.
func (s *reads) isCompacted(rd *read) bool {
	return rd.taken && !rd.progress.Begun() && rd.at < s.state.compacted &&
		(rd.rng == nil || rd.rng.Revision == 0)
}

// retryAtNewRevision makes a read wait for another revision.
func (s *reads) retryAtNewRevision(rd *read) {
	rd.seq, rd.at, rd.taken, rd.wait = s.nextSeq(), 0, false, 0
	s.add(rd)
}
