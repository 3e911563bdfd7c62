package scenarios

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// copyDirectory ends the process, and returns a copy of its directory.
func (h *node) copyDirectory() sim.Directory {
	h.Kill()
	old := h.Directory()
	h.Start()
	h.Kill() // the node goes on with an image of the directory
	return old
}

// goBack ends all processes, and starts some with old copies. The clients forget what they
// were told.
func (st *cluster) goBack(copies map[*node]sim.Directory) {
	for _, h := range st.nodes {
		h.Kill()
	}
	st.Messages, st.told = nil, 0
	clear(st.writes)
	for _, h := range st.nodes {
		if old, ok := copies[h]; ok {
			h.SetDirectory(old)
			h.Start()
		}
	}
}

// winsElections lets no other node campaign, so that a term has one leader in both histories.
// The simulator insists on that.
func (h *node) winsElections() {
	h.st.Drop = func(m *sim.Message) bool {
		return m.From != h.ID && m.Raft != nil && m.Raft.Msg.GetType() == raftpb.MsgPreVote
	}
}

func (h *node) putTimes(count int, value string) {
	for i := range count {
		h.put("a", fmt.Sprint(value, i))
	}
}

// expectStop starts a node, and fails unless its replica of shard 1 stops for a reason.
func (h *node) expectStop(reason string) {
	st := h.st
	st.Drop = func(m *sim.Message) bool {
		return m.To == h.ID && m.RaftOf(kv.SystemShard) != nil // it might stop first
	}
	h.Start()
	err := sim.Guard(func() { st.Wait(15 * time.Second) })
	if err == nil {
		st.Failf("%v goes on", h.ID)
	}
	want := fmt.Sprintf("shard %v, replica %d, ", kv.ShardID(1), h.Replica(1).ID())
	if text := err.Error(); !strings.Contains(text, want) || !strings.Contains(text, reason) {
		st.Failf("%v should stop with %q and %q: %w", h.ID, want, reason, err)
	}
}

// A follower with an old copy stops when its leader counts on entries that it lacks.
func TestOldCopyOfOneNodeStops(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.revertFollower().expectStop("has acknowledged")
	})
}

// revertFollower returns a stopped node with an old copy.
func (st *cluster) revertFollower() *node {
	l := st.leader(1)
	h := st.others(l)[0]
	old := h.copyDirectory()
	h.Start()
	l.putTimes(5, "new")
	st.Wait(time.Second)
	h.Kill()
	h.SetDirectory(old)
	return h
}

// historySizes are the numbers of writes after the copies were made: before the nodes went back
// to them, and since.
var historySizes = []struct{ before, since int }{{20, 0}, {20, 5}, {20, 20}, {5, 20}}

// Two nodes go on from old copies in a new term. The third stops when it comes back, also if it
// has truncated its log.
func TestOldMajorityStopsTheThird(t *testing.T) {
	for _, size := range historySizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			set := setting{bounds: func(b *replica.Bounds) { b.LogKeepEntries = 0 }}
			prove(t, set, func(st *cluster) {
				third := st.leader(1)
				copies := map[*node]sim.Directory{}
				for _, h := range st.others(third) {
					copies[h] = h.copyDirectory()
					h.Start()
					st.Wait(time.Second)
				}
				third.putTimes(size.before, "lost")
				third.Flush()
				third.put("a", "last") // saves the truncation
				st.goBack(copies)
				st.Wait(3 * time.Second)
				st.others(third)[0].putTimes(size.since, "other")
				third.expectStop("but the leader has index")
			})
		})
	}
}

// The copies are of a stopped cluster, so both histories go on in the same term.
func TestOldMajorityInTheSameTerm(t *testing.T) {
	for _, size := range historySizes {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			prove(t, setting{}, func(st *cluster) {
				l := st.leader(1)
				second, third := st.others(l)[0], st.others(l)[1]
				l.winsElections()
				copies := map[*node]sim.Directory{l: l.copyDirectory()}
				copies[second] = second.copyDirectory()
				l.Start()
				second.Start()
				st.Wait(3 * time.Second)
				l.putTimes(size.before, "lost")
				st.Wait(time.Second)
				third.Flush()
				term := l.Replica(1).Term()

				st.goBack(copies)
				st.Wait(3 * time.Second)
				l.putTimes(size.since, "other")
				if now := l.Replica(1).Term(); now != term {
					st.Failf("the terms are %d and %d", term, now)
				}
				third.expectStop("different histories")
			})
		})
	}
}

// revertBelowThird leaves the third node down. It has another history, and the higher term.
func (st *cluster) revertBelowThird() (h, other, third *node) {
	third = st.leader(1)
	h, other = st.others(third)[0], st.others(third)[1]
	copies := map[*node]sim.Directory{h: h.copyDirectory(), other: other.copyDirectory()}
	h.Start()
	other.Start()
	h.winsElections()
	third.Kill()
	st.Wait(3 * time.Second)
	third.Start()
	st.awaitPreferred()
	third.Kill() // for two more terms
	st.Wait(3 * time.Second)
	third.Start()
	st.Until("its return", time.Minute, func() bool { return st.leaderOf(1) == third })
	third.putTimes(5, "lost")
	third.Flush()
	st.goBack(copies)
	st.Wait(3 * time.Second)
	h.putTimes(5, "other")
	h.Flush()
	other.Flush()
	return h, other, third
}

// The third node wins the election. With one old copy, neither history has a majority.
func TestOldCopyStopsUnderTheThird(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		h, other, third := st.revertBelowThird()
		h.Kill()
		other.Kill()
		third.Start()
		h.expectStop("different histories")
	})
}

// With both old copies, these go on though the third has won an election. They name its fault, and
// could do without its data.
func TestMajorityOutlastsTheThird(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		h, other, third := st.revertBelowThird()
		h.Kill()
		other.Kill()
		third.winsElections()
		for _, n := range st.nodes {
			n.Start()
		}
		mayRebuild := func(n *node) error {
			others := verdict.Judge(nil, placement.NewReports(st.statuses(n)))
			return errors.Join(others.MayRebuild(n.ID)...)
		}
		st.Until("its election", 5*time.Second, func() bool {
			return third.Replica(1).Leader() == third.ID
		})
		if st.Wait(100 * time.Millisecond); mayRebuild(h) == nil {
			st.Failf("%v would be rebuilt from a minority", h.ID)
		}
		st.Heal()
		st.Wait(20 * time.Second)
		if !h.Runs() || !other.Runs() || third.Runs() {
			st.Failf("running: %v, %v, the third: %v", h.Runs(), other.Runs(), third.Runs())
		}
		st.expectFailed(third, "its history differs")
		st.must(mayRebuild(third))
		h.expect("a", "other4")
	})
}

// The third node returns to a majority that serves. It causes no election, and stops.
func TestThirdDeposesNoMajority(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		h, _, third := st.revertBelowThird()
		term := h.Replica(1).Term()
		if third.expectStop("the leader keeps a majority"); h.Replica(1).Term() != term {
			st.Failf("the term has risen from %d to %d", term, h.Replica(1).Term())
		}
	})
}

// A leader with a long election timeout stays for long without a majority.
func TestDeposedLeaderShowsNoOtherHistory(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		old := st.leader(kv.SystemShard)
		h := st.others(old)[0]
		term := old.Replica(0).Term()
		old.Kill()
		st.Wait(3 * time.Second)
		h.Flush()
		for _, n := range st.others(old) {
			n.Kill()
		}
		h.Start()
		for range 200 {
			beat := &wire.Raft{Stamp: h.Now(), ClosedIndex: 1, Msg: &raftpb.Message{
				Type: raftpb.MsgHeartbeat.Enum(), Term: &term,
				From: new(uint64(old.ID)), To: new(uint64(h.ID)),
			}}
			h.Worker().Receive(h.Now(), old.ID, wire.Message{Raft: beat})
			if st.Wait(100 * time.Millisecond); !h.Worker().DoubtsHistory(h.Now()) {
				st.Failf("the heartbeat was not taken for outdated")
			}
		}
	})
}

// A map that the system shard has not made is reported.
func TestMapOfAnotherHistoryIsNamed(t *testing.T) {
	set := comparingEvery(time.Hour)
	set.health = true
	prove(t, set, func(st *cluster) {
		st.Wait(2 * time.Second)
		copies := map[*node]sim.Directory{}
		for _, h := range st.nodes {
			copies[h] = h.copyDirectory()
			h.Start()
		}
		st.node(1).winsElections()
		st.Wait(3 * time.Second)
		st.placeOn(st.node(1), 1, 3, 2)
		lost := st.node(1).Map()
		st.goBack(copies)
		st.Wait(3 * time.Second)
		st.node(1).Worker().UpdateMap(st.node(1).Now(), lost)
		if st.Wait(15 * time.Second); !health.Merge(st.statuses()).Has(1, health.HistoriesMixed) {
			st.Failf("the findings are %v", health.Merge(st.statuses()))
		}
		st.goOnAlone(st.node(1))
		st.Wait(15 * time.Second)
		if v := st.judge(); v.Has(health.HistoriesMixed) {
			st.Failf("after a recovery the findings are %v", v.Findings)
		}
	})
}

// A deposed leader gets the maps of its successor before it steps down.
func TestMapOfTheNextLeaderIsNotNamed(t *testing.T) {
	far := comparingEvery(time.Hour)
	slow := timing.Settings{Election: 20 * time.Second}
	far.timers = map[kv.NodeID]timing.Settings{1: slow, 2: slow, 3: slow}
	for _, set := range []setting{far, comparingEvery(time.Millisecond)} {
		prove(t, set, func(st *cluster) {
			old, next := st.node(1), st.node(2)
			st.beginTransfer(kv.SystemShard, next)
			st.Drop = func(m *sim.Message) bool {
				return m.RaftOf(kv.SystemShard) != nil && m.To == old.ID
			}
			st.Settle()
			st.placeOn(next, 1, 3, 2)
			old.Worker().UpdateMap(old.Now(), next.Map())
			if !old.Replica(kv.SystemShard).Leading() {
				st.Failf("%v has stepped down already", old.ID)
			}
			st.Until("the old leader to step down", time.Minute, func() bool {
				if old.comparisons().MapAhead {
					st.Failf("%v takes the map for one of another history", old.ID)
				}
				return !old.Replica(kv.SystemShard).Leading()
			})
		})
	}
}

func (st *cluster) expectFailed(h *node, cause string) {
	found := health.Merge(st.statuses(h))
	if !slices.ContainsFunc(found, func(f kv.Finding) bool {
		return f.Node == h.ID && strings.Contains(f.Cause, cause)
	}) {
		st.Failf("%q of %v is not among %v", cause, h.ID, found)
	}
}

func TestRevertedNodeIsNamed(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		h := st.revertFollower()
		h.Start()
		st.Wait(30 * time.Second)
		st.expectFailed(h, "lacks writes that it has acknowledged")
		h.Wipe()
		h.Start()
		if st.Wait(30 * time.Second); len(health.Merge(st.statuses())) > 0 {
			st.Failf("findings outlast the rebuild: %v", health.Merge(st.statuses()))
		}
	})
}

// The old copies have truncated their logs, so the third node sees none of their entries. After a
// compaction, nothing in their data shows the other history either.
func TestSnapshotReplacesNoOtherHistory(t *testing.T) {
	set := setting{bounds: func(b *replica.Bounds) { b.LogKeepEntries = 0 }}
	for cause, hide := range map[string]func(leader *node){
		"in the leader's snapshot":         func(l *node) { l.compact(l.put("a", "floor")) },
		"that the leader's snapshot lacks": (*node).forgetSamples,
	} {
		t.Run(cause, func(t *testing.T) {
			prove(t, set, func(st *cluster) {
				third := st.revertMajority()
				hide(st.leader(1))
				st.leader(1).putTimes(20, "other")
				st.leader(1).Flush()
				st.leader(1).put("a", "last")
				st.Drop = func(m *sim.Message) bool {
					return m.To == third.ID && m.RaftOf(kv.SystemShard) != nil
				}
				third.Start()
				err := sim.Guard(func() { st.Wait(10 * time.Second) })
				if err == nil || !strings.Contains(err.Error(), cause) {
					st.Failf("the snapshot is not refused: %v", err)
				}
			})
		})
	}
}

// revertMajority returns the third node, which is down. The others have written more than it has.
func (st *cluster) revertMajority() (third *node) {
	third = st.leader(1)
	copies := map[*node]sim.Directory{}
	for _, h := range st.others(third) {
		copies[h] = h.copyDirectory()
		h.Start()
		st.Wait(time.Second)
	}
	third.putTimes(3, "lost")
	third.Flush()
	st.goBack(copies)
	st.Wait(3 * time.Second)
	st.leader(1).putTimes(20, "other")
	return third
}

// forgetSamples restarts the running nodes as if an earlier release had applied their entries.
func (h *node) forgetSamples() {
	for _, n := range h.st.nodes {
		if !n.Runs() {
			continue
		}
		b := n.Engine().NewBatch()
		err := errors.Join(b.Delete(keyspace.NodeShardKey(keyspace.KindSamples, 1)), b.Commit())
		if err != nil {
			h.st.Failf("%v", err)
		}
		n.Flush()
		n.Kill()
		n.Start()
	}
	h.st.Wait(3 * time.Second)
}

// Appends and acknowledgements that come again, long after their entries were applied, stop
// nobody: neither in their term nor in a later one.
func TestLateMessagesShowNoOldCopy(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		var seen []sim.Message
		record := func(m *sim.Message) bool {
			if m.RaftOf(1) != nil {
				seen = append(seen, *m)
			}
			return false
		}
		repeat := func() {
			st.Drop, st.Messages = nil, append(st.Messages, seen...)
			st.Wait(time.Second)
		}
		l := st.leader(1)
		st.Drop = record
		l.putTimes(5, "first")
		repeat()

		st.Drop = func(m *sim.Message) bool { return m.From == l.ID && !record(m) }
		l.ask(puts("a", "never committed"))
		st.Until("another leader", 10*time.Second, func() bool {
			next := st.leaderOf(1)
			return next != nil && next != l
		})
		st.Heal()
		st.leader(1).putTimes(5, "second")
		repeat()
		st.agree()
	})
}

// Two machines are reverted to the same moment, and go on. The third has a later snapshot, and
// starts late. It stops neither of them, and gives neither its half of a transaction.
func TestLateSnapshotStopsNoServingMajority(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}, health: true}, func(st *cluster) {
		h, other, third := st.node(1), st.node(2), st.node(3)
		h.write(puts("a", "old", "z", "old"))
		st.Wait(time.Second)
		copies := map[*node]sim.Directory{h: h.copyDirectory(), other: other.copyDirectory()}
		h.Start()
		other.Start()
		st.Wait(5 * time.Second)
		for range 50 {
			h.write(puts("a", "lost", "z", "lost"))
		}
		st.Wait(time.Second)
		st.goBack(copies)
		st.ForgetLeaders()
		st.Wait(5 * time.Second)
		third.Start()
		st.Wait(20 * time.Second)
		if !h.Runs() || !other.Runs() || third.Runs() {
			st.Failf("running: %v, %v, the third: %v", h.Runs(), other.Runs(), third.Runs())
		}
		h.expect("a", "old")
		h.expect("z", "old")
	})
}
