package replica

import (
	"cmp"
	"encoding/binary"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// followerReads are linearizable reads that a follower answers. It asks the leader for
// the commit index, once for all reads since the last question, and reads when it has
// applied that index: it then has every write that was answered before the reads
// arrived (Ongaro's dissertation, 6.4). Reads that it can't answer soon go to the
// leader.
//
//	submit ──ask──> asked ──answered──> index known ──applied──> read
//
// With several shards the read brings a revision from the oracle. The follower reads there if
// it has closed that revision. For a long answer it has the leader close it, and waits.
type followerReads struct {
	noops
	*group
	reads     *reads
	locks     *locks
	members   *Members
	revisions *Revisions
	waiting   []followerRead
	// unclosed are the reads that wait for their revision to be closed.
	unclosed []followerRead
	// question is the number of the last question to the leader. Raft returns it in the
	// context, after askedAt, since a restarted process numbers from 1 again.
	question uint64
	askedAt  wire.Instant
	// After a read has timed out here, the leader answers all short reads until shortPausedUntil.
	// If it was a long one, it answers all reads until pausedUntil.
	shortPausedUntil, pausedUntil wire.Instant
	// asked are the followers' questions to this replica.
	asked []*raftpb.Message
	// unapplied tells how long this replica takes to apply the committed entries that it has.
	unapplied lag
}

type followerRead struct {
	origin Origin
	since  wire.Instant
	term   uint64
	rng    *wire.RangeAt
	// question is the first question after the read's arrival, 0 before it is sent.
	// index must be applied first, 0 until the leader has answered.
	question, index uint64
}

const (
	// followerReadMax is how long a follower tries to answer a read: longer than it
	// takes to learn of a commit, and much shorter than clients' timeouts.
	followerReadMax = wire.Instant(100 * time.Millisecond)
	// followerLongReadMax is the same for a read whose answer may be long, unless the follower
	// itself is slow. Such answers from the leader would fill a slow link, and make the next reads
	// late too.
	followerLongReadMax = wire.Instant(750 * time.Millisecond)
	// followerReadPause is how long the follower then leaves reads to the leader.
	followerReadPause = wire.Instant(time.Second)
)

// submit takes a read, or reports false: then only the leader can answer it.
func (f *followerReads) submit(now wire.Instant, from Origin, rng *wire.RangeAt, out *Output) bool {
	w := followerRead{origin: from, since: now, term: f.role.term, rng: rng}
	switch {
	case f.role.leader || f.role.installing > 0 || f.members.Joining(),
		(rng.WantCount || rng.CountOnly) && !rng.IsPoint() && f.IsCounting(),
		f.reads.len()+len(f.waiting)+len(f.unclosed) >= f.cfg.Bounds.QueueMax:
		return false
	case rng.IfClosed && w.revision() <= f.closed.upTo:
		f.readAt(now, &w, rng.At, out)
	case f.members.LeaderToAsk() == 0 || !f.HearsLeader(now) || now < f.pausedUntil,
		now < f.shortPausedUntil && !rng.MayBeLong():
		return false
	case f.revisions.IsSelfSequenced():
		f.waiting = append(f.waiting, w)
	case rng.IfClosed && rng.MayBeLong():
		f.unclosed = append(f.unclosed, w)
	default:
		return false
	}
	return true
}

// revision returns the revision that must be closed for a read with one from the oracle.
func (w *followerRead) revision() kv.Revision {
	return min(cmp.Or(w.rng.Revision, w.rng.At), w.rng.At)
}

// wanted returns the highest revision for which a read waits, 0 for none.
func (f *followerReads) wanted() (rev kv.Revision) {
	for i := range f.unclosed {
		rev = max(rev, f.unclosed[i].revision())
	}
	return rev
}

// readClosed runs the reads whose revision is closed.
func (f *followerReads) readClosed(now wire.Instant, out *Output) {
	f.unclosed = slices.DeleteFunc(f.unclosed, func(w followerRead) bool {
		closed := w.revision() <= f.closed.upTo
		if closed {
			f.readAt(now, &w, w.rng.At, out)
		}
		return closed
	})
}

// ask asks the leader for its commit index, for the reads since the last question.
func (f *followerReads) ask(now wire.Instant, out *Output) {
	if len(f.waiting) > 0 && f.waiting[0].term != f.role.term {
		f.refuseAll(out) // a former leader drops its questions
	}
	if n := len(f.waiting); n == 0 || f.waiting[n-1].question != 0 {
		return
	}
	if f.role.leader || f.role.lead == 0 {
		f.refuseAll(out)
		return
	}
	f.question++
	f.askedAt = now
	for i := len(f.waiting) - 1; i >= 0 && f.waiting[i].question == 0; i-- {
		f.waiting[i].question = f.question
	}
	context := binary.BigEndian.AppendUint64(nil, uint64(now))
	f.raft.ReadIndex(binary.BigEndian.AppendUint64(context, f.question))
}

// answered handles the leader's answers. An answer holds for all reads that arrived
// before its question. They run once the engine has the entries that are being applied.
func (f *followerReads) answered(states []raft.ReadState) {
	for _, state := range states {
		if len(state.RequestCtx) != 16 {
			continue // this replica asked as a leader
		}
		at := wire.Instant(binary.BigEndian.Uint64(state.RequestCtx))
		question := binary.BigEndian.Uint64(state.RequestCtx[8:])
		if question > f.question || at > f.askedAt {
			continue // an earlier process asked
		}
		for i := range f.waiting {
			w := &f.waiting[i]
			if w.index == 0 && w.question != 0 && w.question <= question && w.since <= at {
				w.index = max(state.Index, 1)
			}
		}
	}
}

// committed runs the reads whose index is applied.
func (f *followerReads) committed(now wire.Instant, out *Output) {
	left := f.waiting[:0]
	for _, w := range f.waiting {
		if w.index == 0 || w.index > f.state.applied.Index {
			left = append(left, w)
			continue
		}
		f.read(now, &w, out)
	}
	clear(f.waiting[len(left):])
	f.waiting = left
}

// read runs a read in a shard that assigns revisions itself.
func (f *followerReads) read(now wire.Instant, w *followerRead, out *Output) {
	at := max(f.state.applied.Revision, f.state.compacted)
	spans := []kv.Range{w.rng.Range}
	if f.covers(spans) && (!f.revisions.IsSelfSequenced() || f.locks.blocksRead(spans, at)) {
		f.refuse(w.origin, out)
		return
	}
	f.readAt(now, w, at, out)
}

func (f *followerReads) readAt(now wire.Instant, w *followerRead, at kv.Revision, out *Output) {
	switch spans := []kv.Range{w.rng.Range}; {
	case !f.covers(spans), f.role.installing > 0: // the leader may have applied a merge already
		f.refuse(w.origin, out)
	default:
		f.reads.carryOut(now, &read{
			seq: f.nextSeq(), origin: w.origin, since: w.since,
			rng: &w.rng.RangeRequest, spans: spans, at: at, local: true,
		}, out)
	}
}

func (f *followerReads) pending() bool { return len(f.waiting)+len(f.unclosed)+len(f.asked) > 0 }

// tick sends the reads that have waited too long to the leader.
func (f *followerReads) tick(now wire.Instant, out *Output) {
	if len(f.waiting)+len(f.unclosed) == 0 {
		return
	}
	behind := f.unapplied.measure(now, f.raft.BasicStatus().GetCommit(), f.state.applied.Index)
	timedOut := func(w followerRead) bool {
		switch waited := now - w.since; {
		case waited <= followerReadMax:
			return false
		case !w.rng.MayBeLong():
			f.shortPausedUntil = now + followerReadPause
		case waited > followerLongReadMax, behind >= followerReadMax:
			f.pausedUntil = now + followerReadPause
		case w.term == f.role.term && f.HearsLeader(now):
			return false
		}
		f.refuse(w.origin, out)
		return true
	}
	f.waiting = slices.DeleteFunc(f.waiting, timedOut)
	f.unclosed = slices.DeleteFunc(f.unclosed, timedOut)
}

// stepDown refuses all reads. A follower gets it when the shard has given its keys, or it ends.
func (f *followerReads) stepDown(out *Output) {
	f.waiting, f.unclosed = append(f.waiting, f.unclosed...), nil
	f.refuseAll(out)
}

func (f *followerReads) refuseAll(out *Output) {
	for _, w := range f.waiting {
		f.refuse(w.origin, out)
	}
	f.waiting = nil
}

// receive queues a follower's question.
func (f *followerReads) receive(m *raftpb.Message) { f.asked = append(f.asked, m) }

// answerFollowers sends the commit index to followers. Without the lease, Raft asks a
// quorum first whether this replica still leads.
func (f *followerReads) answerFollowers(now wire.Instant, out *Output) {
	for _, m := range f.asked {
		from, known := f.locate(kv.ReplicaID(m.GetFrom()))
		if !known || !f.canServe() || !f.HoldsLease(now) {
			if err := f.raft.Step(m); err != nil {
				f.log.Debug("message not taken", "type", m.GetType(), "error", err)
			}
			continue
		}
		out.Sends = append(out.Sends, Send{To: from.Node, Message: wire.Message{Raft: &wire.Raft{
			Shard: f.cfg.Shard,
			Msg: &raftpb.Message{
				Type: raftpb.MsgReadIndexResp.Enum(), From: new(uint64(f.id)), To: m.From,
				Term: new(f.role.term), Index: new(f.role.savedHard.commit), Entries: m.Entries,
			},
		}}})
	}
	f.asked = nil
}
