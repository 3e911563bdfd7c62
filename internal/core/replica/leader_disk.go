package replica

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// stalledAfter is how long a replica may take to save what a majority has saved. After that its
// disk counts as failing.
const stalledAfter = wire.Instant(time.Second)

// leaveIfStalled transfers the leadership if this leader's disk hangs, and those of a majority
// work. It still sends heartbeats, so no follower would campaign, but it can't apply or answer
// anything. It reports whether that is so.
//
// It does not wait for the oracle to stop, which takes a write. The next one leaves a gap, as after
// a crash.
func (m *Members) leaveIfStalled(now wire.Instant) bool {
	if m.unsaved.measure(now, m.raft.BasicStatus().GetCommit(), m.lastIndex()) < stalledAfter {
		return false
	}
	// It applies nothing, so it does not learn that a leaving replica is removed.
	to, ok := m.successor(now, m.stays)
	if !ok {
		to, ok = m.successor(now, anyReplica)
	}
	if ok && !m.TransferInProgress() {
		m.log.Warn("gives up the leadership, because its disk is slower than those of the others")
		m.transfer(to)
	}
	return true
}
