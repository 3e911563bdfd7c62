package scenarios

import (
	"strings"
	"testing"
	"time"
)

// While a snapshot is sent, far more is written than the log keeps for a slow follower. Its
// receiver still goes on from the log: another snapshot would end the same way.
func TestLogIsKeptAfterSnapshot(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		h := st.node(3)
		st.leaveBehind(h, 8)
		st.HoldSnapshots = true
		st.Heal()
		st.AwaitSnapshot()
		l := st.leader(1)
		for range 20 {
			l.put("a", strings.Repeat("v", 64<<10))
		}
		h.StallDisk(true)
		for len(st.Snapshots) > 0 {
			st.Deliver(st.Snapshots[0])
		}
		st.Wait(time.Second)
		l.Flush()
		h.StallDisk(false)
		st.Until("all nodes to be level without a snapshot", 10*time.Second, st.Healthy)
		st.agree()
	})
}

// The leadership does not go to the preferred node during a snapshot, which would begin anew.
// If it goes all the same, the snapshot is given up.
func TestLeaderStaysDuringSnapshot(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		preferred, l, behind := st.node(1), st.node(2), st.node(3)
		preferred.Crash()
		st.Until("another leader", 10*time.Second, func() bool { return st.Leader(1) != nil })
		if st.leader(1) != l {
			l, behind = behind, l
		}
		preferred.Start()
		st.leaveBehind(behind, 8)
		st.HoldSnapshots = true
		st.Heal()
		st.AwaitSnapshot()
		header := st.Snapshots[0].Header()
		st.Wait(10 * time.Second)
		if st.leader(1) != l || !l.Worker().Snapshots().IsWanted(header) {
			st.Failf("%v leads", st.leader(1).ID)
		}
		if st.transfer(1, preferred); l.Worker().Snapshots().IsWanted(header) {
			st.Failf("the former leader goes on with its snapshot")
		}
	})
}
