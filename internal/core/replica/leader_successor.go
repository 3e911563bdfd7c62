package replica

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// fartherBy is the difference of round trips from which on one node counts as farther away than
// another. Nodes in one region differ by less.
const fartherBy = wire.Instant(20 * time.Millisecond)

// successor returns the best leader among some of the other voters that have caught up.
func (m *Members) successor(
	now wire.Instant, among func(placement.Replica) bool,
) (best placement.Replica, ok bool) {
	for _, rep := range m.state.desc.Replicas {
		if rep.ID == m.id || rep.Learner || !among(rep) || !m.caughtUp(now, rep.ID) {
			continue
		}
		if !ok || m.leadsNoWorse(rep.ID, best.ID) {
			best, ok = rep, true
		}
	}
	return best, ok
}

// leadsNoWorse compares two successors. The better one has counted its keys, else it has the
// longer log, else it is nearer. One with a shorter log may have a disk that hangs.
func (m *Members) leadsNoWorse(a, b kv.ReplicaID) bool {
	if m.backlogs[a].Counting != m.backlogs[b].Counting {
		return m.backlogs[b].Counting
	}
	if m.match(a) != m.match(b) {
		return m.match(a) > m.match(b)
	}
	return m.leaderLease.roundTrips[a] < m.leaderLease.roundTrips[b]+fartherBy
}
