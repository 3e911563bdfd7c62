package replica

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
	"go.etcd.io/raft/v3/raftpb"
)

// Raft assumes that a replica keeps what it has acknowledged. One that starts from an old copy
// of its directory does not, and a majority of such replicas commits a second history. The
// checks here find messages that can't exist otherwise, however late they come:
//
//  1. A heartbeat commits only what its receiver has acknowledged, and so saved.
//  2. The log of a leader has every entry that a replica has applied in that term or before.
//  3. So no follower acknowledges more than its leader has.
//  4. Once an entry is committed, no leader of an earlier term keeps a majority.
//
// Raft itself panics on the first, and does not check the others.

// A replica panics with an error that wraps one of these, before it has taken any of the other
// history. The node must stop.
var (
	// ErrOldCopy means that the log lacks entries that this replica has acknowledged.
	ErrOldCopy = errors.New("the data directory lacks entries that this node has acknowledged")
	// ErrDiverged means that the leader lacks an entry that this replica has applied.
	ErrDiverged = errors.New("this node and the shard's leader have different histories")
)

// ackCheck has what a leader needs for the third check.
type ackCheck struct {
	// last is the last index that was given to the log. Followers may have it before it is saved.
	last uint64
	// answer is for an acknowledgement beyond last; nil for none. One is enough, since Raft
	// sends its entries again and gets the same acknowledgement.
	answer *raftpb.Message
}

// checkHistory checks a message before Raft gets it, and reports whether Raft may. For an
// append after the applied index, the usual one, it only compares numbers.
func (r *Replica) checkHistory(now wire.Instant, from *wire.Raft) bool {
	if !r.members.catchUp.done && r.role.lead == 0 && r.rivals.ignoresOutdated(now, from) {
		return false
	}
	m := from.Msg
	switch m.GetType() {
	case raftpb.MsgHeartbeat:
		if err := r.checkCommit(m); err != nil {
			panic(err)
		}
	case raftpb.MsgApp:
		if err := r.checkAppend(m); err != nil {
			r.idling.use(now)
			r.rivals.add(now, m, err)
		}
	case raftpb.MsgAppResp:
		return r.checkAck(m)
	}
	return r.rivals.admit(from)
}

// CheckSnapshot is like the check of an append, for the position and the samples of a snapshot.
func (r *Replica) CheckSnapshot(now wire.Instant, h *wire.SnapshotHeader) error {
	meta := h.Msg.GetSnapshot().GetMetadata()
	err := r.checkTerm(h.Msg, raftlog.Position{Index: meta.GetIndex(), Term: meta.GetTerm()})
	if other, found := r.samples.contradiction(h.Samples); found && err == nil {
		err = r.conflict(h.Msg, ErrDiverged, "what it has applied contradicts index %d of term "+
			"%d in the leader's snapshot", other.index, other.term)
	}
	if err != nil && h.Msg.GetTo() == uint64(r.id) {
		r.idling.use(now)
		r.rivals.add(now, h.Msg, err)
	}
	return r.rivals.causes[h.Msg.GetFrom()]
}

func (r *Replica) checkCommit(m *raftpb.Message) error {
	if m.GetCommit() <= r.state.applied.Index || m.GetCommit() <= r.lastIndex() {
		return nil
	}
	return r.conflict(m, ErrOldCopy, "it has acknowledged index %d, but its log ends at %d",
		m.GetCommit(), r.lastIndex())
}

func (r *Replica) checkAppend(m *raftpb.Message) error {
	err := r.checkTerm(m, raftlog.Position{Index: m.GetIndex(), Term: m.GetLogTerm()})
	if err != nil || m.GetIndex() >= r.state.applied.Index {
		return err
	}
	for _, e := range m.GetEntries() {
		at := raftlog.Position{Index: e.GetIndex(), Term: e.GetTerm()}
		if err := r.checkTerm(m, at); err != nil {
			return err
		}
	}
	return r.compareEntries(m)
}

// checkTerm compares a position in the leader's log with the last applied entry. It needs no log
// here, which may be truncated.
func (r *Replica) checkTerm(m *raftpb.Message, at raftlog.Position) error {
	own, index, term := &r.state.applied, at.Index, at.Term
	switch {
	case index >= own.Index && term == 0 && own.Term > 0:
		return r.conflict(m, ErrDiverged, "it has committed index %d, which the leader does "+
			"not have", index)
	case r.samples.applied().contradicts(sample{index: index, term: term}):
		return r.conflict(m, ErrDiverged, "it has applied index %d of term %d, but the leader "+
			"has index %d of term %d", own.Index, own.Term, index, term)
	}
	return nil
}

// compareEntries compares the entries of an append with the applied ones that the log still has.
// Both histories may have gone on in the same term.
func (r *Replica) compareEntries(m *raftpb.Message) error {
	const bytesMax = 1 << 20
	first, _ := r.cfg.Log.FirstIndex()
	from := max(first, m.GetIndex()+1)
	to := min(r.state.applied.Index, m.GetIndex()+uint64(len(m.GetEntries())))
	if from > to || r.role.installing > 0 {
		return nil
	}
	applied, err := r.cfg.Log.Entries(from, to+1, bytesMax)
	if err != nil {
		r.log.Warn("entries not compared with the leader's", "index", from, "error", err)
		return nil
	}
	for _, own := range applied {
		e := m.GetEntries()[own.GetIndex()-m.GetIndex()-1]
		if e.GetTerm() != own.GetTerm() || !bytes.Equal(e.GetData(), own.GetData()) {
			return r.conflict(m, ErrDiverged, "it has applied index %d of term %d, and the "+
				"leader has another entry there", own.GetIndex(), own.GetTerm())
		}
	}
	return nil
}

// checkAck drops an acknowledgement of entries that this leader never had: Raft would count the
// follower for them. The follower gets an empty append at that index with the term 0, Raft's
// term of a missing entry, and fails checkTerm. An older version just rejects it.
func (r *Replica) checkAck(m *raftpb.Message) bool {
	o := &r.outbox.acks
	if m.GetIndex() <= o.last || m.GetReject() || !r.role.leader || m.GetTerm() != r.role.term {
		return true
	}
	o.answer = &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: m.To, To: m.From, Term: m.Term, Index: m.Index,
	}
	return false
}

// answerFalseAck sends the answer of checkAck, if there is one.
func (o *outbox) answerFalseAck(now wire.Instant, out *Output) {
	if m := o.acks.answer; m != nil {
		o.acks.answer = nil
		o.send(now, m, out)
	}
}

// conflict describes what a leader's message shows. It is nil for one of an earlier term, whose
// entries may have been replaced since. Raft's term counts: role's is set later, by Ready.
func (r *Replica) conflict(m *raftpb.Message, cause error, format string, args ...any) error {
	if m.GetTerm() < r.raft.BasicStatus().GetTerm() {
		return nil
	}
	return fmt.Errorf("%w: shard %v, replica %d, term %d: %s", cause, r.cfg.Shard, r.id,
		m.GetTerm(), fmt.Sprintf(format, args...))
}
