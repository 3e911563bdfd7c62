package replica

import (
	"cmp"
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/readplan"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// read is an unanswered read.
type read struct {
	// plan says how it proves its freshness. Only ranges have another one than Leader.
	plan   readplan.Plan
	seq    uint64
	origin Origin
	since  wire.Instant
	// The work to do is exactly one of rng, txn, multiRead, versions and result.
	rng       *kv.RangeRequest
	multiRead *wire.MultiRead
	versions  *wire.ListVersions
	txn       *kv.TxnRequest
	// evaluate is true if txn may write. It only needs a revision first, to check the
	// revisions at which it asks to read.
	evaluate bool
	// closes is true if there is no request to answer: revision at is closed once the
	// leadership is confirmed.
	closes bool
	spans  []kv.Range
	// at is the revision to read at, 0 until known. taken is true if this replica asked
	// for it.
	at    kv.Revision
	taken bool
	// waitsFor is why it is in reads.waiting. wait is the seq of the write, or the log index,
	// that must be applied first; 0 if none is known.
	waitsFor waitReason
	wait     uint64
	// question numbers the ReadIndex request that was sent for it, 0 before that. term is the
	// term in which a follower accepted it.
	question, term uint64
	// progress is how far its ranges are read.
	progress mvcc.Progress
	// result is set once the read is done.
	result *wire.Response
}

// waitReason is why the data of a read is not in the engine yet.
type waitReason uint8

const (
	forLocks   waitReason = iota // a transaction over several shards may commit below it
	forWrites                    // overlapping writes are in flight
	forIndex                     // the leader's commit index is not known, or not applied
	forClosing                   // its revision is not closed
)

// readList has reads in the order of their arrival there.
type readList []*read

// take removes the reads that match, and returns them.
func (l *readList) take(match func(*read) bool) (taken readList) {
	*l = slices.DeleteFunc(*l, func(rd *read) bool {
		matches := match(rd)
		if matches {
			taken = append(taken, rd)
		}
		return matches
	})
	return taken
}

// reads serves all reads of a replica, each by its readplan.Plan. A read passes four stages, and
// skips those where it need not wait. Only plan Leader has the first and the last:
//
//	needRevision   gets a revision that was current after its arrival
//	waiting        until the engine has all writes up to that revision
//	running        reads, in time slices if it is long
//	unconfirmed    has its result, and needs proof that this replica still leads
type reads struct {
	noops
	*group
	queue   *queue
	locks   *locks
	closing *Closing
	members *Members
	sweep   *sweep

	needRevision, waiting, running, unconfirmed readList
	// question numbers this replica's last ReadIndex request. askedAt is when it sent that.
	question uint64
	askedAt  wire.Instant
	// fromFollowers are the ReadIndex requests that this replica has to answer.
	fromFollowers []*raftpb.Message
	backoff       followerBackoff
	// spent is the size of the responses since the last call of work. sliceKeys counts the keys
	// that reads which began since have read in their first parts.
	spent, sliceKeys int
}

// hasBudget reports whether a read may run now. A single key waits for no keys of others: it would
// then wait behind all long reads.
func (s *reads) hasBudget(rd *read) bool {
	slice := s.cfg.Bounds.Slice
	isKey := len(rd.spans) == 1 && rd.spans[0].IsPoint()
	return s.spent < slice.BytesMax && (isKey || s.sliceKeys < slice.KeysMax)
}

func (s *reads) len() int {
	return len(s.needRevision) + len(s.waiting) + len(s.running) + len(s.unconfirmed)
}

// countWaiting returns how many reads wait for a reason.
func (s *reads) countWaiting(reason waitReason) (n int) {
	for _, rd := range s.waiting {
		if rd.waitsFor == reason {
			n++
		}
	}
	return n
}

// park makes a read wait for its data.
func (s *reads) park(rd *read, reason waitReason) {
	stage := wire.StageQuorum
	if reason == forLocks {
		stage = wire.StageLocks
	}
	rd.origin.Timer.Enter(stage)
	rd.waitsFor, s.waiting = reason, append(s.waiting, rd)
}

// plan returns the plan for a range, given the state of this replica.
func (s *reads) plan(now wire.Instant, req *wire.RangeAt, full bool) readplan.Plan {
	state := readplan.State{Leads: true}
	if !s.role.leader {
		state = s.followerState(now, req, full)
	}
	return readplan.For(&req.RangeRequest, state)
}

// submit starts to read a range. full is true if too many requests wait at this replica.
func (s *reads) submit(now wire.Instant, from Origin, req *wire.RangeAt, full bool, out *Output) {
	rd := &read{
		plan: s.plan(now, req, full), seq: s.nextSeq(), origin: from, since: now,
		rng: &req.RangeRequest, spans: []kv.Range{req.Range}, at: req.At,
	}
	switch {
	case rd.plan == readplan.Local:
		s.startLocal(now, rd, out)
	case rd.plan.OnFollower():
		s.startOnFollower(now, rd, out)
	case !s.role.leader:
		s.refuse(from, out)
	case full:
		s.fail(from, kv.ErrTooManyRequests, out)
	default:
		s.startOnLeader(now, rd, out)
	}
}

// submitMultiRead starts to read several ranges at a given revision, on the leader.
func (s *reads) submitMultiRead(now wire.Instant, from Origin, g *wire.MultiRead, out *Output) {
	if g.At == 0 {
		s.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
		return
	}
	s.startOnLeader(now, &read{
		seq: s.nextSeq(), origin: from, since: now, multiRead: g, spans: readSpans(g), at: g.At,
	}, out)
}

// startLocal starts a serializable read, by default at this replica's closed revision.
func (s *reads) startLocal(now wire.Instant, rd *read, out *Output) {
	latest := rd.at == 0 && rd.rng.Revision == 0
	rd.at = cmp.Or(rd.at, s.closed.upTo)
	switch {
	case s.role.installing > 0 || s.state.applied.Index == 0:
		s.answer(rd.origin, &wire.Response{Code: wire.CodeRetry}, out)
	case s.mode.Mode == wire.ModeCopying: // the node may know another mode, if a replica lags
		s.fail(rd.origin, kv.Because(kv.ErrNotReady, "this node is still copying the source"), out)
	case !s.covers(rd.spans):
		s.answer(rd.origin, &wire.Response{Code: wire.CodeWrongShard}, out)
	case rd.at > s.closed.upTo, latest && rd.at < s.state.compacted:
		s.answer(rd.origin, &wire.Response{Code: wire.CodeRetry}, out)
	case s.len() >= s.cfg.Bounds.QueueMax:
		s.fail(rd.origin, kv.ErrTooManyRequests, out)
	default:
		s.carryOut(now, rd, out)
	}
}

// advance sends and answers ReadIndex requests, and runs the reads whose revision was closed.
// Ready calls it before it takes Raft's output.
func (s *reads) advance(now wire.Instant, out *Output) {
	s.askQuorum(now, out)
	s.answerFollowers(now, out)
	s.askLeader(now, out)
	for _, rd := range s.waiting.take(func(rd *read) bool {
		return rd.waitsFor == forClosing && s.isClosed(rd.rng, rd.at)
	}) {
		s.runOnFollower(now, rd, out)
	}
}

// takeReadStates handles the answers to ReadIndex requests. The length of a context shows in
// which role this replica asked.
func (s *reads) takeReadStates(states []raft.ReadState, out *Output) {
	for _, state := range states {
		switch len(state.RequestCtx) {
		case 8:
			s.quorumConfirmed(state, out)
		case 16:
			s.leaderAnswered(state)
		}
	}
}

// committed runs the reads that waited for the applied entries.
func (s *reads) committed(now wire.Instant, out *Output) {
	for _, rd := range s.waiting.take(func(rd *read) bool {
		return rd.waitsFor == forWrites && !s.queue.pendingUpTo(rd.wait) ||
			rd.waitsFor == forIndex && rd.wait != 0 && rd.wait <= s.state.applied.Index
	}) {
		if rd.plan.OnFollower() {
			s.runOnFollower(now, rd, out)
		} else {
			s.carryOut(now, rd, out)
		}
	}
}

// carryOut runs a read whose data is in the engine, and answers it if it needs no more proof.
// work continues long reads.
func (s *reads) carryOut(now wire.Instant, rd *read, out *Output) {
	if rd.result == nil && s.isCompacted(rd) {
		rd.seq, rd.at, rd.taken, rd.wait = s.nextSeq(), 0, false, 0
		s.add(rd)
		return
	}
	if rd.rng != nil && rd.rng.Hold {
		s.sweep.holds.add(now, cmp.Or(rd.rng.Revision, rd.at))
	}
	rd.origin.Timer.Enter(wire.StageEngine)
	before := s.spent
	if rd.result == nil && s.hasBudget(rd) {
		rd.result = s.result(rd)
	}
	switch {
	case rd.result == nil && s.spent-before >= s.cfg.Bounds.Slice.BytesMax:
		// Finish it first: with round-robin, all large reads would hold their memory at once.
		s.running = slices.Insert(s.running, 0, rd)
	case rd.result == nil:
		s.running = append(s.running, rd)
	case rd.plan != readplan.Leader:
		s.answer(rd.origin, rd.result, out)
	case s.HoldsLease(now):
		// Earlier reads go first: the oracle's clients drop an answer that is out of order.
		s.answerConfirmed(func(*read) bool { return true }, out)
		s.answer(rd.origin, rd.result, out)
	default:
		rd.origin.Timer.Enter(wire.StageQuorum)
		s.unconfirmed = append(s.unconfirmed, rd)
	}
}

// work runs a part of one long read, each in turn, or several short ones that exceeded
// the last turn. It reports whether there was anything to do.
func (s *reads) work(now wire.Instant, out *Output) bool {
	s.spent, s.sliceKeys = 0, 0
	if len(s.running) == 0 {
		return false
	}
	for len(s.running) > 0 && s.hasBudget(s.running[0]) {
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
		s.sliceKeys += rd.progress.Cost()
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
		Reader: s.cfg.Engine, Derived: s.derived, At: at, Current: current,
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
	case rd.versions != nil:
		return s.listVersions(view, rd.versions)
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

func (s *reads) pending() bool { return s.len()+len(s.fromFollowers) > 0 }

// remove removes the reads that match from all stages, and returns them.
func (s *reads) remove(match func(*read) bool) readList {
	return slices.Concat(s.needRevision.take(match), s.waiting.take(match),
		s.running.take(match), s.unconfirmed.take(match))
}

// tick refuses the reads that have waited too long.
func (s *reads) tick(now wire.Instant, out *Output) {
	s.redirectSlow(now, out)
	for _, rd := range s.remove(func(rd *read) bool { return s.timedOut(now, rd.since) }) {
		s.fail(rd.origin, kv.ErrTimeout, out)
	}
}

// stepDown refuses all reads.
func (s *reads) stepDown(out *Output) { s.refuseAll(out) }

// refuseAll answers all reads with "not the leader".
func (s *reads) refuseAll(out *Output) {
	for _, rd := range s.remove(func(*read) bool { return true }) {
		s.refuse(rd.origin, out)
	}
}

// refuseOthers refuses the unfinished reads of keys that now belong to another shard.
func (s *reads) refuseOthers(out *Output) {
	isOther := func(rd *read) bool { return rd.result == nil && !s.takes(rd.origin, rd.spans) }
	for _, rd := range s.remove(isOther) {
		if rd.plan.OnFollower() {
			s.refuse(rd.origin, out) // the leader may have got the keys back by a merge
		} else {
			s.answer(rd.origin, &wire.Response{Code: wire.CodeWrongShard}, out)
		}
	}
}
