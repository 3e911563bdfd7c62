package replica

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// rivals are the replicas that have led with another history than this one's. An election does not
// show which side has the majority, since voters compare only the ends of their logs. A commit
// does. So this replica ignores a rival, and goes on if another leader commits first.
type rivals struct {
	noops
	*group
	// causes has the ErrDiverged of each rival.
	causes map[uint64]error
	// undecided is the last of them, until a leader has committed in a later term than its own. At
	// deadline the replica panics with it.
	undecided error
	term      uint64
	deadline  wire.Instant
	outdated  outdatedLeader
}

// outdatedLeader has the stamps of an unbroken series of heartbeats from a leader whose term is
// below that of an applied entry.
type outdatedLeader struct {
	term        uint64
	first, last wire.Instant
	// until is when the last one no longer counts, by this node's clock.
	until wire.Instant
}

// rivalTimeout is enough for several elections.
const rivalTimeout = 8 * timing.Commit

// followedFor is the time of wire.Raft.Followed. It does not depend on the leader's settings, so it
// is always less than a follower's rivalTimeout.
const followedFor = wire.Instant(2 * time.Second)

// add notes the sender of a message that contradicts this replica.
func (rs *rivals) add(now wire.Instant, m *raftpb.Message, cause error) {
	if rs.causes == nil {
		rs.causes = map[uint64]error{}
	}
	if rs.undecided == nil {
		rs.log.Warn("ignores a leader with another history", "cause", cause)
		rs.deadline = now + rs.timeout(rivalTimeout)
	}
	rs.causes[m.GetFrom()], rs.undecided, rs.term = cause, cause, m.GetTerm()
}

// admit reports whether Raft may get a message. It panics if a rival has committed in its term.
func (rs *rivals) admit(m *wire.Raft) bool {
	cause := rs.causes[m.Msg.GetFrom()]
	if cause != nil && m.ClosedIndex > 0 && m.Msg.GetTerm() >= rs.role.term {
		panic(cause)
	}
	// With that answer a leader goes on probing, until the rival finds the conflict too.
	return cause == nil || m.Msg.GetType() == raftpb.MsgHeartbeatResp
}

// ignoresOutdated is for a replica that has not caught up since its start, and knows no leader. It
// reports whether a message is from one that should have been deposed. An answer would do that, and
// this replica could then impose its history on a majority. Without a majority, the leader steps
// down by itself. If it keeps one, this panics.
func (rs *rivals) ignoresOutdated(now wire.Instant, m *wire.Raft) bool {
	term, kind := m.Msg.GetTerm(), m.Msg.GetType()
	if term >= rs.state.applied.Term || kind != raftpb.MsgApp && kind != raftpb.MsgHeartbeat {
		return false
	}
	o := &rs.outdated
	o.until = now + wire.Instant(rs.electionTimeout())
	if !m.Followed || term == o.term && m.Stamp <= o.last {
		return true
	}
	if term != o.term || m.Stamp-o.last > followedFor {
		o.term, o.first = term, m.Stamp
	}
	if o.last = m.Stamp; o.last-o.first > rs.timeout(rivalTimeout) {
		panic(fmt.Errorf("%w: shard %v, replica %d, term %d: it has applied an entry of term %d, "+
			"but the leader keeps a majority", ErrDiverged, rs.cfg.Shard, rs.id, term,
			rs.state.applied.Term))
	}
	return true
}

func (rs *rivals) tick(now wire.Instant, _ *Output) {
	if rs.state.applied.Term > rs.term {
		rs.undecided = nil
	}
	if rs.undecided != nil && now >= rs.deadline {
		panic(rs.undecided)
	}
}

func (rs *rivals) pending() bool { return rs.undecided != nil }

// DoubtsHistory reports whether the replica has not caught up since its start, and has signs of
// another history than its leader's.
func (r *Replica) DoubtsHistory(now wire.Instant) bool {
	return !r.members.catchUp.done && (r.rivals.undecided != nil || now < r.rivals.outdated.until)
}
