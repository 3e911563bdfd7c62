package scenarios

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/sim"
)

// comparingEvery compares each pair in a part of its own.
func comparingEvery(interval time.Duration) setting {
	return setting{comparing: replica.Comparing{Interval: interval, PartBytes: 1}}
}

func (h *node) comparisons() worker.ComparisonState { return h.Worker().Comparisons().State() }

// putAndRest writes the keys a and z, and lets the shard become idle.
func (st *cluster) putAndRest() {
	st.leader(1).write(puts("a", "right", "z", "right"))
	st.Wait(4 * time.Second)
}

// awaitRebuild waits until some nodes have a new replica of shard 1. The others must keep theirs,
// and the shard must never lack more than one voter.
func (st *cluster) awaitRebuild(odd ...*node) {
	st.Until("the rebuild", 30*time.Second, func() bool {
		if l := st.leaderOf(1); l != nil && l.Replica(1).Descriptor().Voters() < len(st.nodes)-1 {
			st.Failf("two replicas are rebuilt at once")
		}
		return st.Healthy() && !slices.ContainsFunc(odd, func(h *node) bool {
			return int(h.Replica(1).ID()) <= len(st.nodes)
		})
	})
	for _, h := range st.nodes {
		if slices.Contains(h.SetAside(), 1) != slices.Contains(odd, h) {
			st.Failf("%v has set aside %v", h.ID, h.SetAside())
		}
	}
	st.CompareReplicas()
}

// Whichever replica has a changed value is rebuilt, also the leader's.
func TestChangedValueIsRepaired(t *testing.T) {
	for id := range kv.NodeID(3) {
		t.Run(fmt.Sprint(id+1), func(t *testing.T) {
			prove(t, comparingEvery(15*time.Second), func(st *cluster) {
				st.putAndRest()
				st.node(id+1).ChangeValue(1, "z")
				st.awaitRebuild(st.node(id + 1))
				st.node(id+1).expect("z", "right")
			}, mutant.HashKeysOnly)
		})
	}
}

func TestTwoOfFiveAreRebuiltInTurn(t *testing.T) {
	set := comparingEvery(time.Second)
	set.nodes, set.replicas = 5, 5
	prove(t, set, func(st *cluster) {
		st.putAndRest()
		odd := st.others(st.leader(1))[:2]
		for _, h := range odd {
			h.ChangeValue(1, "a")
		}
		st.awaitRebuild(odd...)
	})
}

// A replica that can't be set aside stays. It neither serves nor leads, also after a restart.
func TestQuarantineOutlastsRestart(t *testing.T) {
	set := comparingEvery(time.Second)
	set.health = true
	prove(t, set, func(st *cluster) {
		st.putAndRest()
		odd := st.leader(1)
		odd.RefuseAside(true)
		odd.ChangeValue(1, "a")
		st.Wait(10 * time.Second)
		odd.Flush()
		odd.Crash()
		st.Drop = func(m *sim.Message) bool { return m.Request != nil && m.Request.Compare != nil }
		odd.Start()
		st.Wait(30 * time.Second)
		local := &kv.RangeRequest{Range: kv.PointRange([]byte("a")), Serializable: true}
		got := st.await(odd.ask(worker.Request{Range: local}))
		if st.must(got.Err); value(got.Range) != "right" || st.leader(1) == odd {
			st.Failf("%v reads %q, and %v leads", odd.ID, value(got.Range), st.leader(1).ID)
		}
		st.Heal()
		st.Wait(5 * time.Second)
		if found := health.Merge(st.statuses()); !found.Has(odd.ID, health.ReplicaDiffers) {
			st.Failf("the replica is not named, or is replaced without a copy: %v", found)
		}
		odd.RefuseAside(false)
		st.awaitRebuild(odd)
		if st.Wait(5 * time.Second); st.judge().Has(health.ReplicaDiffers) {
			st.Failf("the finding outlasts the rebuild")
		}
	})
}

func TestSplitPassesQuarantineOn(t *testing.T) {
	prove(t, comparingEvery(time.Second), func(st *cluster) {
		st.putAndRest()
		odd := st.others(st.leader(1))[0]
		odd.RefuseAside(true)
		odd.ChangeValue(1, "z")
		st.Wait(5 * time.Second)
		st.Drop = func(m *sim.Message) bool { return m.Request != nil && m.Request.Compare != nil }
		if st.split("m"); !odd.Replica(2).Quarantine().On() {
			st.Failf("the child serves the changed value")
		}
	})
}

// A leader that knows of a quarantine begins no merge.
func TestMergePassesQuarantineOn(t *testing.T) {
	prove(t, comparingEvery(time.Second), func(st *cluster) {
		st.putAndRest()
		st.split("m")
		odd := st.others(st.leader(2))[0]
		odd.RefuseAside(true)
		odd.ChangeValue(2, "z")
		st.Drop = func(m *sim.Message) bool {
			return m.Request != nil && m.Request.Compare != nil && odd.Replica(2) != nil &&
				odd.Replica(2).Quarantine().On()
		}
		st.Until("the quarantine", 30*time.Second, odd.Replica(2).Quarantine().On)
		if st.merge("m"); odd.Replica(1).Quarantine().On() {
			st.Failf("the sound shard is quarantined before the merge")
		}
		if st.Wait(5 * time.Second); !odd.Replica(1).Quarantine().On() {
			st.Failf("the merged shard serves the changed value")
		}
	})
}

// If the leader is wrong in the same key or a later one, no replica is replaced by a copy of it.
func TestNothingIsRebuiltWithoutMajority(t *testing.T) {
	for _, key := range []string{"a", "z"} {
		t.Run(key, func(t *testing.T) {
			prove(t, comparingEvery(15*time.Second), func(st *cluster) {
				st.putAndRest()
				l := st.leader(1)
				st.others(l)[0].ChangeValue(1, "a")
				l.ChangeValue(1, key)
				st.Wait(30 * time.Second)
				if next := l.Replica(1).Descriptor().NextReplica; next != 4 ||
					!slices.Contains(l.comparisons().Disputed[1], l.ID) {
					st.Failf("the next replica is %d, and the state %+v", next, l.comparisons())
				}
			})
		})
	}
}

// Two machines are reverted, and go on in the same term. After another election their logs seem to
// continue that of the third, which is compared as soon as it returns.
func TestThirdOfRevertedMajorityIsSetAside(t *testing.T) {
	t.Run("the revisions fit", func(t *testing.T) { revertMajority(t, false) })
	t.Run("a revision repeats", func(t *testing.T) { revertMajority(t, true) })
}

func revertMajority(t *testing.T, repeats bool) {
	prove(t, comparingEvery(time.Hour), func(st *cluster) {
		l := st.leader(1)
		second, third := st.others(l)[0], st.others(l)[1]
		l.winsElections()
		copies := map[*node]sim.Directory{l: l.copyDirectory(), second: second.copyDirectory()}
		l.Start()
		second.Start()
		st.Wait(3 * time.Second)
		l.putTimes(5, "lost")
		st.Wait(time.Second)
		third.Flush()

		st.goBack(copies)
		st.Wait(3 * time.Second)
		if repeats { // an entry without a revision
			l.compact(l.put("a", "other"))
		}
		l.putTimes(10, "other")
		l.Kill()
		l.Start()
		st.Wait(15 * time.Second)
		third.Start()
		st.awaitRebuild(third)
	})
}

func TestComparingWakesNoShard(t *testing.T) {
	set := comparingEvery(time.Second)
	set.splitAt = []string{"m"}
	prove(t, set, func(st *cluster) {
		st.leader(1).put("a", "1")
		st.Wait(10 * time.Second)
		digests := 0
		st.Drop = func(m *sim.Message) bool {
			if m.RaftOf(1) != nil {
				st.Failf("the shard is awake: %v", m.Raft.Msg)
			}
			if q := m.Request; q != nil && q.Shard == 1 && q.Compare.Op == wire.CompareDigest {
				digests++
			}
			return false
		}
		if st.Wait(5 * time.Second); digests == 0 {
			st.Failf("the shard is not compared")
		}
	})
}

// compareNow does what the command compare does, and returns the nodes that took no part.
func (st *cluster) compareNow() (missed []kv.NodeID) {
	began := st.Now()
	st.Until("the comparison", time.Minute, func() bool {
		st.Wait(time.Second)
		shardsLeft := 2
		missed = nil
		for _, h := range st.nodes {
			since := h.Now() - wire.Instant(st.Now()-began)
			for _, round := range h.Worker().Comparisons().Demand(h.Now(), since) {
				if round.Over && round.Began >= since {
					shardsLeft, missed = shardsLeft-1, append(missed, round.Missed...)
				}
			}
		}
		return shardsLeft == 0
	})
	return slices.Compact(missed)
}

func TestReplicaThatTakesNoPartIsOverdue(t *testing.T) {
	suite.SkipIfQuick(t)
	set := comparingEvery(15 * time.Second)
	set.health = true
	prove(t, set, func(st *cluster) {
		deaf := st.others(st.leader(0), st.leader(1))[0]
		st.Drop = func(m *sim.Message) bool {
			return m.To == deaf.ID && m.Request != nil && m.Request.Compare != nil
		}
		st.Wait(11 * time.Minute)
		found := st.judge().Faults
		if len(found) != 1 || !found.Has(deaf.ID, health.ComparisonOverdue) {
			st.Failf("the findings are %v", found)
		}
		if missed := st.compareNow(); !slices.Equal(missed, []kv.NodeID{deaf.ID}) {
			st.Failf("the command names %v, want %v", missed, deaf.ID)
		}
		st.Heal()
		st.Until("its comparison", time.Minute, func() bool {
			st.Wait(time.Second)
			return len(st.judge().Faults) == 0
		})
	})
}
