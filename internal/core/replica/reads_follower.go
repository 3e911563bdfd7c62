package replica

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/miruvor/miruvor/internal/core/readplan"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// followerReadMax is how long a follower tries to answer a read: longer than it
	// takes to learn of a commit, and much shorter than clients' timeouts.
	followerReadMax = timing.RoundTrip / 3
	// followerLongReadMax is the same for a read whose answer may be long, unless the follower
	// itself is slow. Such answers from the leader would fill a slow link, and make the next reads
	// late too.
	followerLongReadMax = timing.Commit * 3 / 4
	// followerReadPause is how long the follower then leaves reads to the leader.
	followerReadPause = wire.Instant(time.Second)
)

// followerBackoff makes a follower leave reads to the leader after one has timed out.
type followerBackoff struct {
	// A short read that times out pauses short reads. A long one pauses all.
	shortUntil, allUntil wire.Instant
	// unapplied measures how long this replica takes to apply committed entries.
	unapplied lag
}

// followerState describes this follower to readplan.For.
func (s *reads) followerState(now wire.Instant, req *wire.RangeAt, full bool) readplan.State {
	paused := now < s.backoff.allUntil ||
		now < s.backoff.shortUntil && !readplan.ManyKeys(&req.RangeRequest)
	return readplan.State{
		Oracle:        req.IfClosed,
		SelfSequenced: s.queue.revisions.IsSelfSequenced(),
		LongValues:    req.LongValues,
		Unavailable:   full || s.role.installing > 0 || s.members.Joining(),
		Counting:      s.IsCounting(),
		Unclosed:      !s.isClosed(&req.RangeRequest, req.At),
		Lagging:       paused || s.members.LeaderToAsk() == 0 || !s.HearsLeader(now),
	}
}

// startOnFollower starts a read with plan ReadIndex or Closed.
func (s *reads) startOnFollower(now wire.Instant, rd *read, out *Output) {
	rd.term = s.role.term
	switch {
	case rd.plan == readplan.ReadIndex:
		s.park(rd, forIndex)
	case !s.isClosed(rd.rng, rd.at):
		s.park(rd, forClosing)
	default:
		s.runOnFollower(now, rd, out)
	}
}

// revisionRead returns the revision that a request reads, given the oracle's current one.
func revisionRead(req *kv.RangeRequest, current kv.Revision) kv.Revision {
	return min(cmp.Or(req.Revision, current), current)
}

func (s *reads) isClosed(req *kv.RangeRequest, current kv.Revision) bool {
	return revisionRead(req, current) <= s.closed.upTo
}

// toClose returns the highest revision that the leader has to close for a read, 0 for none.
func (s *reads) toClose() (rev kv.Revision) {
	for _, rd := range s.waiting {
		if rd.waitsFor == forClosing {
			rev = max(rev, revisionRead(rd.rng, rd.at))
		}
	}
	return rev
}

// askLeader asks for the commit index, once for all reads since the last question. The context
// has the time too, because a restarted process numbers its questions from 1 again.
func (s *reads) askLeader(now wire.Instant, out *Output) {
	for _, rd := range s.waiting.take(func(rd *read) bool {
		lost := rd.term != s.role.term // a former leader drops its questions
		return rd.waitsFor == forIndex &&
			(lost || rd.question == 0 && (s.role.leader || s.role.lead == 0))
	}) {
		s.refuse(rd.origin, out)
	}
	asks := false
	for _, rd := range s.waiting {
		if rd.waitsFor == forIndex && rd.question == 0 {
			rd.question, asks = s.question+1, true
		}
	}
	if asks {
		s.question, s.askedAt = s.question+1, now
		context := binary.BigEndian.AppendUint64(nil, uint64(now))
		s.raft.ReadIndex(binary.BigEndian.AppendUint64(context, s.question))
	}
}

// leaderAnswered gives the commit index to all reads that arrived before its question.
func (s *reads) leaderAnswered(state raft.ReadState) {
	at := wire.Instant(binary.BigEndian.Uint64(state.RequestCtx))
	question := binary.BigEndian.Uint64(state.RequestCtx[8:])
	if question > s.question || at > s.askedAt {
		return // an earlier process asked
	}
	for _, rd := range s.waiting {
		if rd.wait == 0 && rd.question != 0 && rd.question <= question && rd.since <= at {
			rd.wait = max(state.Index, 1)
		}
	}
}

// runOnFollower runs a read that has its proof. If the shard has changed meanwhile, or the keys
// are locked, it redirects the read to the leader.
func (s *reads) runOnFollower(now wire.Instant, rd *read, out *Output) {
	ok := s.covers(rd.spans)
	if rd.plan == readplan.ReadIndex {
		rd.at = max(s.state.applied.Revision, s.state.compacted)
		ok = ok && s.queue.revisions.IsSelfSequenced() && !s.locks.blocksRead(rd.spans, rd.at)
	}
	if !ok {
		s.refuse(rd.origin, out)
		return
	}
	s.carryOut(now, rd, out)
}

// redirectSlow redirects the reads that have waited too long on this follower to the leader.
func (s *reads) redirectSlow(now wire.Instant, out *Output) {
	if s.countWaiting(forIndex)+s.countWaiting(forClosing) == 0 {
		return
	}
	b := &s.backoff
	behind := b.unapplied.measure(now, s.raft.BasicStatus().GetCommit(), s.state.applied.Index)
	s.waiting = slices.DeleteFunc(s.waiting, func(rd *read) bool {
		// While the read index is late, an answer of the leader would be as late.
		awaitsLeader := rd.plan == readplan.ReadIndex && rd.wait == 0
		switch waited := now - rd.since; {
		case !rd.plan.OnFollower(), waited <= s.timeout(followerReadMax):
			return false
		case !readplan.ManyKeys(rd.rng) && !awaitsLeader:
			b.shortUntil = now + followerReadPause
		case waited > s.timeout(followerLongReadMax), behind >= s.timeout(followerReadMax):
			b.allUntil = now + followerReadPause
		case rd.term == s.role.term && s.HearsLeader(now):
			return false
		}
		s.refuse(rd.origin, out)
		return true
	})
}
