package replica

import (
	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Space is what the replicas of a worker know of their disk, and of the other nodes.
type Space struct {
	Room  health.Room
	Found health.Findings
}

// absence is the state of a follower on a full disk (decision 11). It takes no entries while the
// shard can do without it, and once it lacks some it answers no heartbeats. So its leader treats
// it like a node that is down: it neither sends the entries again nor keeps them.
type absence struct {
	// space is nil outside a worker.
	space *Space
	// isBehind means that the leader has entries which this replica lacks.
	isBehind bool
	// floor is the highest compaction floor that a leader has told.
	floor kv.Revision
}

// SetSpace gives the replica its worker's Space, which the worker keeps current.
func (m *Members) SetSpace(s *Space) { m.absence.space = s }

// IsAbsent reports whether this follower has fallen behind for lack of space, and stays so. It
// then serves no request.
func (m *Members) IsAbsent() bool { return m.absence.isBehind && m.savesSpace() }

// savesSpace reports whether this replica should take no entries now. It spends its reserve to
// reach a compaction, which frees space, and all that is left if the quorum needs it.
func (m *Members) savesSpace() bool {
	s := m.absence.space
	switch {
	case s == nil, s.Room == health.RoomAmple, m.role.leader:
		return false
	case s.Room == health.RoomReserve && m.absence.floor > m.state.compacted:
		return false
	}
	// The descriptor of an absent replica may be old, so the nodes of the map count too.
	return s.Found.HaveQuorum(m.cfg.Shard, m.state.desc.VotingNodes(), m.cfg.Node) &&
		(len(m.placing.nodes) == 0 || s.Found.HaveQuorum(m.cfg.Shard, m.placing.nodes, m.cfg.Node))
}

// LacksRoom reports whether the shard depends on a full disk: this node's, or one without which it
// has no majority.
func (m *Members) LacksRoom() bool {
	s := m.absence.space
	if s == nil {
		return false
	}
	voters := m.state.desc.VotingNodes()
	return s.Room != health.RoomAmple ||
		len(s.Found.FullAmong(voters)) > 0 && !s.Found.HaveQuorum(m.cfg.Shard, voters, 0)
}

// declinesEntries reports whether to drop a message with entries.
func (m *Members) declinesEntries() bool {
	m.absence.isBehind = m.savesSpace()
	return m.absence.isBehind
}

// noteLeaderState takes a heartbeat, and the last index that has arrived here.
func (m *Members) noteLeaderState(heartbeat *wire.Raft, received uint64) {
	a := &m.absence
	a.floor = max(a.floor, heartbeat.Compacted)
	a.isBehind = m.savesSpace() && (a.isBehind || heartbeat.ClosedIndex > received)
	if a.isBehind { // or it would count as lagging for a while after it has room again
		m.lateness = lateness{}
	}
}
