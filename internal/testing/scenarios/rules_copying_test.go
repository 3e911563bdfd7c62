package scenarios

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/sim"
)

// A split does not wait for a learner that is still copying: the new shard needs no vote of it.
func TestSplitDoesNotWaitForLearner(t *testing.T) {
	prove(t, setting{nodes: 4}, func(st *cluster) {
		l, learner := st.leader(1), st.node(4)
		l.put("z", "1")
		st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
		// It acknowledges no entries, and so stays a learner.
		st.Hold = func(m *sim.Message) bool {
			raft := m.RaftOf(1)
			return raft != nil && m.From == learner.ID &&
				raft.Msg.GetType() == raftpb.MsgAppResp && !raft.Msg.GetReject()
		}
		st.assign(st.nodes...)
		st.Until("the new copy", 5*time.Second, func() bool {
			return learner.Replica(1) != nil && learner.Replica(1).Applied().Index > 0
		})
		st.claimBacklog(1, wire.Backlog{Copying: true}, learner)
		st.split("m")
		if rep, _ := l.Replica(1).Descriptor().On(learner.ID); !rep.Learner {
			st.Failf("%v is no learner", learner.ID)
		}
		if l.Replica(2) == nil {
			st.Failf("the shard is not split")
		}
		st.Hold, st.Drop = nil, nil
		st.agree()
		learner.expect("z", "1")
	})
}

// The lease index of a merged shard is moved at full speed while a lease waits for it. At the
// usual pace these 3,000 entries take more than a second.
func TestLeaseHastensMerge(t *testing.T) {
	suite.SkipUnlessLong(t)
	prove(t, setting{splitAt: []string{"m"}, bounds: smallParts}, func(st *cluster) {
		h := st.node(1)
		st.grant(7, 100)
		st.grant(8, 100)
		h.write(attaches(7, "y"))
		for i := range 3000 {
			h.write(attaches(8, fmt.Sprint("z", i)))
		}
		st.Wait(2 * time.Second)
		st.merge("m")
		st.Until("the new map", 10*time.Second, func() bool { return len(h.Map().Shards) == 1 })
		began := st.Now()
		h.revoke(7)
		h.expect("y", "")
		if took := st.Now() - began; took > 500*time.Millisecond {
			st.Failf("the lease has waited %v", took)
		}
		st.Until("one shard", 30*time.Second, st.mergedAll)
		st.agree()
	})
}

// The history of a merged shard is moved more slowly while clients keep the node busy: here 200
// entries a second instead of 2,560.
func TestMergeYieldsToClients(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}, bounds: smallParts}, func(st *cluster) {
		l := st.leader(1)
		for range 1000 {
			l.put("z", "1")
		}
		st.Wait(2 * time.Second)
		st.merge("m")
		st.Until("the move", 10*time.Second, l.Replica(1).MovesHistory)
		for began := st.Now(); st.Now() < began+2*time.Second; st.Wait(time.Millisecond) {
			l.expect("a", "")
		}
		if !l.Replica(1).MovesHistory() {
			st.Failf("the history was moved at the usual pace")
		}
		st.Until("the end of the move", time.Second, func() bool {
			return !l.Replica(1).MovesHistory()
		})
		st.Until("one shard", 30*time.Second, st.mergedAll)
		st.agree()
	})
}

// After a restart the history of a merged shard is copied again. Watches get each event once,
// although most are under both names then.
func TestWatchAfterRestartAmidMerge(t *testing.T) {
	const count = 4000 // which take 1.6 s to move
	prove(t, setting{nodes: 1, splitAt: []string{"m"}, bounds: smallParts}, func(st *cluster) {
		h := st.node(1)
		first := h.put("z", "0")
		last := first
		for range count - 1 {
			last = h.put("z", "1")
		}
		st.Wait(2 * time.Second)
		st.merge("m")
		st.Until("the move", 10*time.Second, h.Replica(1).MovesHistory)
		st.Wait(1300 * time.Millisecond)
		h.Flush()
		h.Crash()
		h.Start()
		w := h.watch(everything, first)
		if !h.Replica(1).MovesHistory() {
			st.Failf("the move has ended before the watch")
		}
		st.Until("all events", 20*time.Second, func() bool { return w.upTo >= last })
		if len(w.events) != count {
			st.Failf("%d events of %d puts", len(w.events), count)
		}
		st.Until("one shard", 30*time.Second, st.mergedAll)
	})
}
