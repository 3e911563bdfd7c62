package scenarios

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// A power loss after deleting the data that a snapshot replaces and before applying the
// snapshot, or between writing the data of a replica and its hard state, left an
// inconsistent replica (tikv#7027, cockroach#20629). Here it comes at every step of
// installing a snapshot.
func TestTiKV7027(t *testing.T) {
	prove(t, setting{bounds: keepFew, splitAt: []string{"m"}}, func(st *cluster) {
		h := st.node(3)
		for n := 1; n < 16; n++ {
			st.leaveBehind(h, 8)
			st.HoldSnapshots = true
			st.Heal()
			st.AwaitSnapshot()
			h.CrashAfter(n)
			st.HoldSnapshots = false
			st.Wait(500 * time.Millisecond)
			h.Crash()
			h.Start()
			st.Until("all nodes to be level", 30*time.Second, st.Healthy)
			st.Wait(time.Second) // the leader keeps its log until it knows that
		}
		st.agree()
	})
}

// The leadership moved to a replica that waited for a snapshot, and for minutes there
// was no leader (cockroach#68539, #81561, #82758). Here a leader is asked to transfer
// to a node that is far behind.
func TestCockroach68539(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		h := st.node(3)
		st.leaveBehind(h, 20)
		st.HoldSnapshots = true
		st.Heal()
		st.AwaitSnapshot()
		l := st.leader(1)
		for i := range 40 {
			l.giveTo(h)
			before := st.Now()
			l.put("a", fmt.Sprint(i))
			if took := st.Now() - before; time.Duration(took) > 200*time.Millisecond {
				st.Failf("a write took %v", time.Duration(took))
			}
			st.Wait(tick)
		}
		if st.leader(1) != l {
			st.Failf("%v leads", st.leader(1).ID)
		}
		st.agree()
	})
}

// A leader that did not know of a snapshot in transfer truncated the log, and the
// follower needed the next snapshot, and so on (cockroach#81978). Here the load
// continues, logs are truncated as early as allowed, and the leadership changes during
// the transfer of a snapshot.
func TestCockroach81978(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		h := st.node(3)
		st.leaveBehind(h, 20)
		st.HoldSnapshots = true
		st.Heal()
		st.AwaitSnapshot()
		l := st.leader(1)
		st.prefer(l, st.others(h, l)[0])
		sent := 0
		level := func() bool { return h.Replica(1).Applied() == st.leader(1).Replica(1).Applied() }
		for i := 0; !level() || i < 20; i++ {
			for j := range 4 {
				st.others(h)[0].ask(puts("k", fmt.Sprint(i, j)))
			}
			st.Wait(tick)
			for _, o := range st.others(h) {
				o.Flush()
			}
			h.StallDisk(i%4 == 3 || i%4 == 0)
			if i%4 == 3 { // a snapshot takes 200 ms, and its installation 100
				for _, f := range slices.Clone(st.Snapshots) {
					sent++
					st.Deliver(f)
				}
			}
			if i > 200 || sent > 6 {
				st.Failf("after %d snapshots it is not level", sent)
			}
		}
		st.agree()
	})
}
