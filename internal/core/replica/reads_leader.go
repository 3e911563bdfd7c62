package replica

import (
	"cmp"
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// startOnLeader starts a read with plan Leader.
func (s *reads) startOnLeader(now wire.Instant, rd *read, out *Output) {
	switch {
	case !s.covers(rd.spans):
		s.answer(rd.origin, &wire.Response{Code: wire.CodeWrongShard}, out)
	case rd.at == 0 || !s.canServe():
		s.add(rd)
	default:
		s.waitForWrites(now, rd, out)
	}
}

// add makes a read wait for a revision.
func (s *reads) add(rd *read) { s.needRevision = append(s.needRevision, rd) }

// wants reports whether a read that arrived after upTo needs a revision.
func (s *reads) wants(upTo uint64) bool {
	return len(s.needRevision) > 0 && s.needRevision[len(s.needRevision)-1].seq > upTo
}

// assignRevision lets the reads up to and including a seq proceed at a revision, and those that
// came with one.
func (s *reads) assignRevision(now wire.Instant, upTo uint64, at kv.Revision, out *Output) {
	ready := s.needRevision.take(func(rd *read) bool { return rd.seq <= upTo || rd.at != 0 })
	out.Answers = slices.Grow(out.Answers, len(ready))
	for _, rd := range ready {
		if rd.at == 0 {
			rd.at, rd.taken = at, true
		}
		s.waitForWrites(now, rd, out)
	}
}

// waitForWrites starts a read that has its revision. It waits for the writes in flight
// that overlap and may commit at or below that revision, which none does if it is closed. A
// transaction that writes and reads the past finds this shard's writes in the overlay.
func (s *reads) waitForWrites(now wire.Instant, rd *read, out *Output) {
	if s.locks.blocksRead(rd.spans, rd.at) {
		s.park(rd, forLocks)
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
		s.park(rd, forWrites)
		return
	}
	s.carryOut(now, rd, out)
}

// unblock is called when locks were released.
func (s *reads) unblock(now wire.Instant, out *Output) {
	for _, rd := range s.waiting.take(func(rd *read) bool { return rd.waitsFor == forLocks }) {
		s.waitForWrites(now, rd, out)
	}
}

// isCompacted reports whether a read's assigned revision was compacted before the read
// began. Once it has begun, the sweep waits for it. A read at a requested revision is
// refused instead.
func (s *reads) isCompacted(rd *read) bool {
	return rd.taken && !rd.progress.Begun() && rd.at < s.state.compacted &&
		(rd.rng == nil || rd.rng.Revision == 0)
}

// confirm sends resp once it is certain that this replica led after the call. The
// oracle takes a revision first, then calls Confirm.
func (s *reads) confirm(now wire.Instant, to Origin, resp *wire.Response, out *Output) {
	s.carryOut(now, &read{seq: s.nextSeq(), origin: to, since: now, result: resp}, out)
}

// askedMax is the number of reads that wait for a quorum from which on new ones are batched. Fewer,
// such as the nodes' own polls, delay nobody.
const askedMax = 8

// askQuorum makes Raft confirm the leadership for the new unconfirmed reads. A batch waits for an
// earlier answer, or until it is due. A request's context is never reused.
func (s *reads) askQuorum(now wire.Instant, out *Output) {
	if !s.hasUnasked() {
		return
	}
	if len(s.unconfirmed) > askedMax && s.unconfirmed[askedMax-1].question != 0 {
		if due := s.batchDue(); due == 0 || now < due {
			out.WakeAt = wire.Earlier(out.WakeAt, due)
			return
		}
	}
	s.question, s.askedAt = s.question+1, now
	for _, rd := range s.unconfirmed {
		rd.question = cmp.Or(rd.question, s.question)
	}
	s.raft.ReadIndex(binary.BigEndian.AppendUint64(nil, s.question))
}

// hasUnasked reports whether there are reads for askQuorum. They are the last unconfirmed ones.
func (s *reads) hasUnasked() bool {
	n := len(s.unconfirmed)
	return n > 0 && s.unconfirmed[n-1].question == 0 && s.role.serving
}

// batchDue returns when askQuorum asks without waiting for an earlier answer, 0 for never.
func (s *reads) batchDue() wire.Instant {
	if gap, ok := s.cfg.Timing.PipelineGap(); ok && s.hasUnasked() {
		return s.askedAt + wire.Instant(gap)
	}
	return 0
}

// askAgain makes askQuorum repeat its request after a change of members. Otherwise Raft would
// wait for a removed member.
func (s *reads) askAgain() {
	for _, rd := range s.unconfirmed {
		rd.question = 0
	}
}

// quorumConfirmed handles Raft's answer to askQuorum.
func (s *reads) quorumConfirmed(state raft.ReadState, out *Output) {
	question := binary.BigEndian.Uint64(state.RequestCtx)
	s.answerConfirmed(func(rd *read) bool { return rd.question == question }, out)
}

// answerConfirmed answers the unconfirmed reads that match.
func (s *reads) answerConfirmed(match func(*read) bool, out *Output) {
	for _, rd := range s.unconfirmed.take(match) {
		if rd.closes {
			s.closing.confirmed(rd)
		}
		s.answer(rd.origin, rd.result, out)
	}
}

// answerFollowers sends the commit index to followers. Without the lease, Raft asks a
// quorum first whether this replica still leads.
func (s *reads) answerFollowers(now wire.Instant, out *Output) {
	for _, m := range s.fromFollowers {
		from, known := s.locate(kv.ReplicaID(m.GetFrom()))
		if !known || !s.canServe() || !s.HoldsLease(now) {
			if err := s.raft.Step(m); err != nil {
				s.log.Debug("message not taken", "type", m.GetType(), "error", err)
			}
			continue
		}
		out.Sends = append(out.Sends, Send{To: from.Node, Message: wire.Message{Raft: &wire.Raft{
			Shard: s.cfg.Shard,
			Msg: &raftpb.Message{
				Type: raftpb.MsgReadIndexResp.Enum(), From: new(uint64(s.id)), To: m.From,
				Term: new(s.role.term), Index: new(s.role.savedHard.commit), Entries: m.Entries,
			},
		}}})
	}
	s.fromFollowers = nil
}
