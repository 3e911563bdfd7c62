package scenarios

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// awaitRemedy waits until the verdict gives a remedy with these words, and returns that verdict.
func (st *cluster) awaitRemedy(words string) (v *verdict.Verdict) {
	st.Until("the remedy "+words, time.Minute, func() bool {
		answers := st.statuses()
		for _, h := range st.nodes {
			if !h.Runs() {
				// The status of a simulated node lists no other nodes.
				listed := &answers[0].Status.Nodes
				*listed = append(*listed, kv.NodeStatus{ID: h.ID, Name: h.ID.String()})
			}
		}
		v = verdict.Judge(nil, placement.NewReports(answers))
		return slices.ContainsFunc(v.Findings, func(f kv.Finding) bool {
			return strings.Contains(f.Remedy, words)
		})
	})
	return v
}

// awaitAllWell waits until nothing is found and a node may fail. Then it lets the leader fail, and
// expects a write.
func (st *cluster) awaitAllWell() {
	st.Until("no findings", 3*time.Minute, func() bool {
		st.Wait(time.Second)
		v := st.judge()
		return len(v.Findings) == 0 && v.Survives > 0
	})
	st.leader(1).Kill()
	st.Wait(5 * time.Second)
	st.leader(1).write(longPut())
}

// expectNoneMayStop checks that the verdict lets none of the nodes stop.
func (st *cluster) expectNoneMayStop(v *verdict.Verdict, nodes ...*node) {
	for _, h := range nodes {
		if v.MayStop(h.ID) == nil {
			st.Failf("%v may stop, against the remedy of %v", h.ID, v.Findings)
		}
	}
}

func TestStartedNodeEndsLongElection(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		st.Wait(5 * time.Second)
		l := st.leader(1)
		// The other two can't elect a leader without it.
		st.isolate(st.others(l)[0], st.others(l)[1])
		l.Kill()
		st.awaitRemedy("If this lasts, start the nodes that are down")
		l.Start()
		st.Until("a leader", 10*time.Second, func() bool { return st.judge().Serves })
		st.Heal()
		st.awaitAllWell()
	})
}

func TestMendedNetworkEndsLongElection(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		st.Wait(5 * time.Second)
		st.Drop = func(m *sim.Message) bool {
			return m.RaftOf(1) != nil && strings.Contains(m.Raft.Msg.GetType().String(), "Vote")
		}
		l := st.leader(1)
		l.Kill()
		l.Start()
		st.Wait(10 * time.Second)
		st.awaitRemedy("look at the logs of the nodes, and at the network between them")
		st.Heal()
		st.awaitAllWell()
	})
}

func TestWarningEndsWhenAllCopiesAnswer(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		st.Wait(5 * time.Second)
		down := st.others(st.leader(1))[0]
		down.Kill()
		st.expectNoneMayStop(st.awaitRemedy("Stop no node before all copies answer"),
			st.others(down)...)
		down.Start()
		st.awaitAllWell()
	})
}

func TestWarningEndsWhenMostCopiesAreSound(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		st.Wait(5 * time.Second)
		l := st.leader(1)
		for range 5 {
			for _, h := range st.others(l) {
				h.Kill()
				h.Start()
				st.Wait(3 * time.Second)
			}
		}
		st.expectNoneMayStop(st.awaitRemedy("Stop no node before most copies are sound"), l)
		st.awaitAllWell()
	})
}

// The leader still lists the replica of a node that has lost its data.
func TestWarningEndsWhenCopiesCatchUp(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		st.Wait(5 * time.Second)
		l := st.leader(1)
		emptied := st.others(l)[0]
		emptied.Wipe()
		emptied.Start()
		st.expectNoneMayStop(st.awaitRemedy("They catch up by themselves"), st.others(emptied)...)
		st.awaitAllWell()
	})
}
