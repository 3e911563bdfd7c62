package scenarios

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// assign stores a map that has shard 1 on some nodes.
func (st *cluster) assign(nodes ...*node) {
	l := st.leader(1)
	next := *l.Map()
	next.System.Epoch++
	next.Shards = slices.Clone(next.Shards)
	next.Shard(1).Nodes = nil
	for _, h := range nodes {
		next.Shard(1).Nodes = append(next.Shard(1).Nodes, h.ID)
	}
	st.must(st.await(l.ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})).Err)
}

// claimBacklog makes the replicas of a shard on some nodes tell their leader of a backlog, until
// Drop is reset. It returns once the leader has heard of it.
func (st *cluster) claimBacklog(shard kv.ShardID, backlog wire.Backlog, nodes ...*node) {
	heard := map[kv.NodeID]bool{}
	st.Drop = func(m *sim.Message) bool {
		raft := m.RaftOf(shard)
		if raft != nil && raft.Msg.GetType() == raftpb.MsgHeartbeatResp &&
			slices.Contains(nodes, st.node(m.From)) {
			raft.Backlog, heard[m.From] = backlog, true
		}
		return false
	}
	st.Until("answers to heartbeats", time.Second, func() bool { return len(heard) == len(nodes) })
	st.Wait(tick)
}

// mustKeepLeading fails if a node does not lead shard 1 all the time for a while.
func (st *cluster) mustKeepLeading(l *node, d time.Duration) {
	for range d / tick {
		if st.Wait(tick); st.leaderOf(1) != l {
			st.Failf("%v no longer leads", l.ID)
		}
	}
}

// awaitNextLeader waits until another node than l leads shard 1, which must be want.
func (st *cluster) awaitNextLeader(l, want *node) {
	st.Until("another leader", 4*time.Second, func() bool {
		return st.leaderOf(1) != nil && st.leaderOf(1) != l
	})
	if next := st.leader(1); next != want {
		st.Failf("%v leads, not %v", next.ID, want.ID)
	}
}

// A leader that leaves its shard chooses the voter that has counted its keys, although the map
// prefers the other one.
func TestLeavingLeaderSparesFollowerThatCounts(t *testing.T) {
	for i := range 2 {
		prove(t, setting{}, func(st *cluster) {
			l := st.leader(1)
			counting, other := st.others(l)[i], st.others(l)[1-i]
			st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
			st.claimBacklog(1, wire.Backlog{Counting: true}, counting)
			st.assign(counting, other)
			st.awaitNextLeader(l, other)
			st.Until("its removal", 10*time.Second, func() bool { return l.Replica(1) == nil })
		})
	}
}

// If all other voters count their keys, a leader that leaves its shard goes on until one is done.
func TestLeavingLeaderWaitsForCounts(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		slow, fast := st.others(l)[0], st.others(l)[1]
		st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
		st.claimBacklog(1, wire.Backlog{Counting: true}, slow, fast)
		st.assign(slow, fast)
		st.mustKeepLeading(l, 10*time.Second)
		st.claimBacklog(1, wire.Backlog{Counting: true}, slow)
		st.awaitNextLeader(l, fast)
	})
}

// A leader that stops can't wait: it hands over to a voter that counts, if no other can lead.
func TestHandoverToLastFollowerThatCounts(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		counting, down := st.others(l)[0], st.others(l)[1]
		down.Crash()
		st.Wait(2 * time.Second)
		st.claimBacklog(1, wire.Backlog{Counting: true}, counting)
		l.Worker().Handover(l.Now())
		st.awaitNextLeader(l, counting)
	})
}

// A leader that leaves its shard does not choose a voter that leaves too. That one can't be
// removed yet, because the voter that stays is down.
func TestLeavingLeaderSparesLeavingFollower(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		leaving, staying := st.others(l)[0], st.others(l)[1]
		st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
		staying.Crash()
		st.Wait(2 * time.Second)
		st.assign(staying)
		st.mustKeepLeading(l, 10*time.Second)
		if _, ok := l.Replica(1).Descriptor().On(leaving.ID); !ok {
			st.Failf("%v is removed already", leaving.ID)
		}
		staying.Start()
		st.awaitNextLeader(l, staying)
	})
}

// A leader whose copy moves to another node goes on until the new copy votes.
func TestLeavingLeaderWaitsForNewCopy(t *testing.T) {
	prove(t, setting{nodes: 4}, func(st *cluster) {
		l, fresh := st.leader(1), st.node(4)
		st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
		st.HoldSnapshots = true
		st.assign(append([]*node{fresh}, st.others(l, fresh)...)...)
		st.AwaitSnapshot()
		st.mustKeepLeading(l, 3*time.Second)
		st.HoldSnapshots = false
		st.Deliver(st.Snapshots[0])
		st.Until("its removal", 10*time.Second, func() bool { return l.Replica(1) == nil })
		st.CompareReplicas()
	})
}

// A node that has stalled once leads again soon. One that keeps stalling does not, until it has
// worked for a while.
func TestStallingNodeDoesNotLead(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.awaitPreferred()
		h := st.leader(1)
		leads := func() bool { return st.leaderOf(1) == h }
		stall := func() {
			h.Pause()
			st.Wait(2500 * time.Millisecond)
			h.Resume()
			st.Wait(500 * time.Millisecond)
		}
		stall()
		st.Until("it to lead again", 5*time.Second, leads)
		for i := range 4 {
			stall()
			// An idle follower may not have noticed the first stall.
			if st.Wait(10 * time.Second); leads() && i > 0 {
				st.Failf("it leads between its stalls")
			}
		}
		st.Until("it to lead in the end", 15*time.Second, leads)
	})
}

// A leader whose disk hangs hands over, and does not lead again until the disk works.
func TestLeaderWithAHungDiskHandsOver(t *testing.T) {
	proveAlone(t, many(2), func(st *cluster) {
		st.awaitPreferred()
		h := st.leader(1)
		other := st.others(h)[0]
		h.StallDisk(true)
		other.ask(puts("a", "1"))
		other.ask(puts("b", "1"))
		st.Until("another leader", 2*time.Second, func() bool {
			return st.leaderOf(1) != nil && st.leaderOf(1) != h
		})
		next := st.leader(1)
		term := next.Replica(1).Term()
		st.Wait(30 * time.Second)
		other.put("a", "2")
		if r := next.Replica(1); r.Term() != term || !r.HoldsLease(next.Now()) {
			st.Failf("%v has offered the leadership to the node whose disk hangs", next.ID)
		}
		h.StallDisk(false)
		st.awaitPreferred()
		h.expect("a", "2")
	})
}

// A disk stalls again and again, each time just long enough for a handover.
func TestLeadershipDoesNotBounce(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.awaitPreferred()
		h := st.leader(1)
		other, first := st.others(h)[0], h.Replica(1).Term()
		for range 3 {
			h.StallDisk(true)
			other.ask(puts("a", "1"))
			st.Wait(1500 * time.Millisecond)
			h.StallDisk(false)
			st.Wait(6 * time.Second)
		}
		if terms := h.Replica(1).Term() - first; terms != 3 {
			st.Failf("%d elections, want 3: away, back, and away", terms)
		}
	})
}

// A crash and a long catch-up are one failure.
func TestNodeLeadsSoonAfterALongCatchUp(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.awaitPreferred()
		h := st.leader(1)
		h.Crash()
		st.Wait(5 * time.Second)
		st.others(h)[0].put("a", "1")
		st.Drop = func(m *sim.Message) bool {
			return m.To == h.ID && m.Raft != nil && m.Raft.Msg.GetType() == raftpb.MsgApp
		}
		h.Start()
		st.Wait(2500 * time.Millisecond)
		st.Drop = nil
		st.Until("it to lead", 2*time.Second, func() bool { return st.leaderOf(1) == h })
	})
}

// The leader's disk hangs at the entry that removes a replica. The others apply that.
func TestHungLeaderSparesRemovedReplica(t *testing.T) {
	prove(t, setting{nodes: 4}, func(st *cluster) {
		st.awaitPreferred()
		l := st.leader(1)
		others, r := st.others(l), l.Replica(1)
		st.Wait(2 * time.Second) // until the versions of the nodes are known
		st.assign(l, others[0], others[1], others[2])
		st.Until("four voters", 20*time.Second, func() bool { return r.Descriptor().Voters() == 4 })
		st.Wait(3 * time.Second)
		st.assign(l, others[0], others[1])
		st.Until("three nodes", 20*time.Second, func() bool {
			return len(r.Descriptor().Nodes) == 3 && !l.Saving()
		})
		l.StallDisk(true)
		st.Wait(5 * time.Second)
		others[0].put("a", "1")
	})
}

// If all disks hang, another leader would be no better.
func TestLeaderStaysIfAllDisksHang(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.awaitPreferred()
		l := st.leader(1)
		for _, h := range st.nodes {
			h.StallDisk(true)
		}
		put := l.ask(puts("a", "1"))
		st.Wait(3 * time.Second)
		for _, h := range st.nodes {
			h.StallDisk(false)
		}
		if r := st.await(put); r.Err != nil || !l.Replica(1).HoldsLease(l.Now()) {
			st.Failf("it has given up the leadership: %v", r.Err)
		}
	})
}

// A leader that stops hands over to the nearer of two followers, unless that one's disk hangs.
func TestHandoverSparesFarFollower(t *testing.T) {
	for i := range 4 {
		prove(t, setting{}, func(st *cluster) {
			l := st.leader(1)
			far, near, hangs := st.others(l)[i%2], st.others(l)[1-i%2], i >= 2
			st.Hold = func(m *sim.Message) bool {
				raft := m.RaftOf(1)
				return raft != nil && m.From == far.ID && l.Now() < raft.Stamp+wire.Instant(tick)
			}
			near.StallDisk(hangs)
			l.put("a", "1")
			st.Wait(time.Second / 2)
			if l.Worker().Handover(l.Now()); hangs {
				st.awaitNextLeader(l, far)
			} else {
				st.awaitNextLeader(l, near)
			}
			near.StallDisk(false)
		})
	}
}

// The first offer of the leadership is late, as on a saturated link.
func TestFailedTransferIsTriedAgain(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		next, lost := st.others(l), false
		st.Drop = func(m *sim.Message) bool {
			raft := m.RaftOf(1)
			isOffer := raft != nil && raft.Msg.GetType() == raftpb.MsgTimeoutNow
			lost = lost || isOffer
			return isOffer
		}
		st.assign(next[0], l, next[1])
		st.Until("an offer", 10*time.Second, func() bool { return lost })
		st.mustKeepLeading(l, time.Second)
		st.Drop = nil
		st.mustKeepLeading(l, 3*time.Second)
		st.awaitNextLeader(l, next[0])
	})
}

// Entries take two seconds to reach the followers, and heartbeats pass them.
func TestTransferWaitsForTheLog(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		next := st.others(l)
		st.assign(next[0], l, next[1])
		st.Until("the preferred leader", 5*time.Second, func() bool {
			return l.Replica(1).Descriptor().Preferred == next[0].ID
		})
		st.Hold = func(m *sim.Message) bool {
			raft := m.RaftOf(1)
			return raft != nil && raft.Msg.GetType() == raftpb.MsgApp
		}
		put := l.ask(puts("k", "v"))
		st.Until("a transfer", 10*time.Second, l.Replica(1).Members().TransferInProgress)
		st.mustKeepLeading(l, 2*time.Second)
		st.Hold = nil
		if st.Wait(10 * tick); st.leaderOf(1) != next[0] {
			st.Failf("%v has not taken over", next[0].ID)
		}
		st.await(put)
	})
}
