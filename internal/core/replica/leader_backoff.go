package replica

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// steadyAfter is how long a node that has failed twice must work before it gets its leadership
// back. Each further failure of a leader would cost all clients an election.
const steadyAfter = wire.Instant(20 * time.Second)

// steadiness tells whether the preferred node of a shard keeps failing.
type steadiness struct {
	node kv.NodeID
	// led tells that it is the last leader that this replica has heard.
	led bool
	// unsaved tells how long it takes to save the entries of this leader.
	unsaved lag
	// missing tells that a failure goes on. missedAt is the last time that it was so, 0 for never.
	missing  bool
	missedAt wire.Instant
	// again tells that its last failure came soon after another.
	again bool
}

// watchPreferred notes whether the preferred node fails, as this replica's leader or follower.
func (m *Members) watchPreferred(now wire.Instant) {
	s := &m.steadiness
	preferred, ok := m.state.desc.On(m.state.desc.Preferred)
	if s.node != preferred.Node {
		*s = steadiness{node: preferred.Node}
	}
	hadLed := s.led
	if m.role.lead != 0 && m.HearsLeader(now) {
		s.led = m.role.lead == preferred.ID
	}
	switch {
	case !ok || preferred.ID == m.id || preferred.Learner:
	case hadLed && !s.led: // also if it has handed over
		s.note(now, true)
	case !m.role.leader:
		s.unsaved = lag{}
		s.note(now, false)
	case m.silent(preferred.ID):
		s.note(now, true)
	case m.responsive(now, preferred.ID):
		commit := m.raft.BasicStatus().GetCommit()
		stalled := s.unsaved.measure(now, commit, m.match(preferred.ID)) >= stalledAfter
		// A node that has handed over may yet stop, and one that is back has yet to catch up. That
		// is all one failure.
		goesOn := s.missing && (m.isNewLeader() || !m.caughtUp(now, preferred.ID))
		s.note(now, stalled || goesOn)
	}
}

func (s *steadiness) note(now wire.Instant, missing bool) {
	if missing && !s.missing {
		s.again = s.missedAt != 0 && now-s.missedAt < steadyAfter
	}
	if missing || s.missing {
		s.missedAt = now
	}
	s.missing = missing
}

func (s *steadiness) isSteady(now wire.Instant) bool {
	return !s.missing && (!s.again || now-s.missedAt >= steadyAfter)
}
