package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/kv"
)

// withElections gives each node an election timeout.
func withElections(timeouts ...time.Duration) setting {
	timers := map[kv.NodeID]timing.Settings{}
	for i, timeout := range timeouts {
		timers[kv.NodeID(i+1)] = timing.Settings{Election: timeout}
	}
	return setting{timers: timers}
}

// The first vote is cast one to two election timeouts after the leader's last heartbeat.
func TestFailoverFollowsTheElectionTimeout(t *testing.T) {
	for _, e := range []time.Duration{timing.ElectionMin, timing.ElectionDefault, 6 * time.Second} {
		prove(t, withElections(e, e, e), func(st *cluster) {
			st.Wait(time.Second)
			old := st.Leader(1)
			term, began, other := old.Replica(1).Term(), st.Now(), st.Others(old)[0]
			for old.Kill(); other.Replica(1).Term() == term && st.Now() <= began+2*e; {
				st.Wait(e / 20)
			}
			if took := st.Now() - began; took < e*3/4 || took > 2*e {
				st.Failf("with a timeout of %v the election begins after %v", e, took)
			}
		})
	}
}

// Followers with other settings do not depose a leader, nor elect one during its lease.
func TestMembersWithDifferentTimers(t *testing.T) {
	const short, long = timing.ElectionMin, 6 * time.Second
	for _, set := range []setting{
		withElections(long, short, short), withElections(short, long, long),
		withElections(0, short, short),
	} {
		prove(t, set, func(st *cluster) {
			old := st.node(1)
			st.Until("the preferred leader", time.Minute, func() bool {
				return st.Leader(1) == old.Node
			})
			term := old.Replica(1).Term()
			if st.Wait(2 * long); old.Replica(1).Term() != term ||
				!old.Replica(1).HoldsLease(old.Now()) {
				st.Failf("%v: the leader has lost its term or its lease", set.timers)
			}
			st.Isolate(old.Node)
			st.node(2).Kill()
			st.node(2).Start()
			for ; old.Replica(1).HoldsLease(old.Now()); st.Wait(time.Millisecond) {
				if st.Leader(1) != old.Node {
					st.Failf("%v: another leads during the lease", set.timers)
				}
			}
		})
	}
}
