package scenarios

import (
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// In these scenarios a shard goes from two voters to one. The one that stays loses the commit of
// the removal in a crash, so it needs the other one's vote once more.

// The other replica has a later entry than the leader, and can no longer campaign.
func TestRemovalWithLongerLog(t *testing.T) {
	prove(t, setting{nodes: 2}, func(st *cluster) {
		l, removed := st.holdRemoval()
		l.StallDisk(true)
		l.ask(puts("b", "2"))
		st.Wait(2 * tick)
		st.Hold = nil
		st.Wait(2 * tick)
		l.Crash()
		l.StallDisk(false)
		l.Start()
		st.awaitRemoval(l, removed)
	})
}

// The other replica is restarted after it has applied its removal.
func TestRemovedReplicaVotesAfterRestart(t *testing.T) {
	prove(t, setting{nodes: 2}, func(st *cluster) {
		l, removed := st.holdRemoval()
		l.StallDisk(true)
		st.Hold = nil
		st.Until("the removal to be applied", time.Second, func() bool {
			return removed.Replica(1).Descriptor().IsRemoved(removed.Replica(1).ID())
		})
		if leader := removed.Replica(1).Status().Leader; leader != 0 {
			st.Failf("the removed replica takes %v for its leader", leader)
		}
		removed.Flush()
		for _, h := range st.nodes {
			h.Crash()
		}
		l.StallDisk(false)
		for _, h := range st.nodes {
			h.Start()
		}
		st.awaitRemoval(l, removed)
	})
}

// awaitRemoval waits until l leads shard 1 alone.
func (st *cluster) awaitRemoval(l, removed *node) {
	st.Until("the copy to be deleted", 20*time.Second, func() bool {
		return st.leaderOf(1) == l && removed.Serves() && removed.Replica(1) == nil
	})
	l.expect("a", "1")
	if left := removed.pairs(*l.Map().Shard(1)); len(left) > 0 {
		st.Failf("%v still has %d pairs", removed.ID, len(left))
	}
}

// holdRemoval has the leader remove the other replica of shard 1. It returns when both have saved
// that entry, and holds the acknowledgement that would commit it.
func (st *cluster) holdRemoval() (l, removed *node) {
	l = st.leader(1)
	removed = st.others(l)[0]
	l.put("a", "1")
	st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
	proposed := false
	st.Hold = func(m *sim.Message) bool {
		r := m.RaftOf(1)
		if r == nil {
			return false
		}
		if len(l.Replica(1).Descriptor().Nodes) == 1 { // the next change is the removal
			proposed = proposed || slices.ContainsFunc(r.Msg.GetEntries(), isChange)
		}
		return proposed && m.From == removed.ID && r.Msg.GetType() == raftpb.MsgAppResp
	}
	st.placeOn(l, l.ID)
	st.Until("the removal to be proposed", 10*time.Second, func() bool { return proposed })
	st.Wait(tick)
	return l, removed
}

// placeOn has a node change the map, so that shard 1 belongs on the given nodes.
func (st *cluster) placeOn(by *node, nodes ...kv.NodeID) { st.placeShard(by, 1, nodes...) }

func (st *cluster) placeShard(by *node, shard kv.ShardID, nodes ...kv.NodeID) {
	next := *by.Map()
	next.System.Epoch++
	next.Shards = slices.Clone(next.Shards)
	next.Shard(shard).Nodes = nodes
	st.must(st.await(by.ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})).Err)
}

// A copy moves to the node of a watch, which reads the old copy until the new one is there. It has
// gone to another one before the old one is removed, and so no event is late.
func TestWatchLeavesOutgoingCopy(t *testing.T) {
	prove(t, setting{nodes: 4}, func(st *cluster) {
		l := st.leader(1)
		st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
		staying := st.others(l)
		to := staying[slices.IndexFunc(staying, func(h *node) bool { return h.Replica(1) == nil })]
		from := st.others(l, to)[0]
		w := to.watch(kv.Range{}, 0)
		next := *l.Map()
		next.System.Epoch++
		next.Shards = slices.Clone(next.Shards)
		next.Shard(1).Nodes = []kv.NodeID{l.ID, st.others(l, to, from)[0].ID, to.ID}
		st.must(st.await(l.ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})).Err)
		to.Worker().UpdateMap(to.Now(), &next) // before it has the copy
		for puts := 1; from.Replica(1) != nil; puts++ {
			l.put("a", "1")
			if st.Wait(3 * tick); len(w.events) != puts || puts > 100 {
				st.Failf("the watch has %d of %d events", len(w.events), puts)
			}
		}
	})
}

func isChange(e *raftpb.Entry) bool { return e.GetType() == raftpb.EntryConfChange }

// A copy is deleted without waiting for the disk. Until that is durable its log stays: after a
// crash it would come back without its votes.
func TestLogOutlivesDeletedCopy(t *testing.T) {
	prove(t, setting{nodes: 2}, func(st *cluster) {
		l, removed := st.holdRemoval()
		st.Hold = nil
		st.awaitRemoval(l, removed)
		if st.Wait(time.Second); !slices.Contains(removed.Log().Groups(), 1) {
			st.Failf("the log is gone before the engine is flushed")
		}
		removed.Flush()
		st.Wait(time.Second)
		if slices.Contains(removed.Log().Groups(), 1) {
			st.Failf("the log is still there")
		}
	})
}

// A node gets a new copy while the log of its deleted one is still there. The new one survives a
// crash.
func TestNewCopyAfterDeletedOne(t *testing.T) {
	t.Run("deletion not durable", func(t *testing.T) { proveNewCopy(t, func(*node) {}) })
	t.Run("deletion durable", func(t *testing.T) { proveNewCopy(t, (*node).Flush) })
}

func proveNewCopy(t *testing.T, afterDeletion func(*node)) {
	prove(t, setting{nodes: 2}, func(st *cluster) {
		l, removed := st.holdRemoval()
		st.Hold = nil
		st.awaitRemoval(l, removed)
		afterDeletion(removed)
		st.Wait(tick)
		st.placeOn(l, l.ID, removed.ID)
		st.Until("a new copy", 20*time.Second, st.Healthy)
		l.put("a", "2")
		removed.Crash()
		removed.Start()
		st.Until("the copy to be back", 20*time.Second, st.Healthy)
		st.agree()
	})
}

// The removal of a deleted copy's log waits for a stalled disk. A new copy does not start with it.
func TestNewCopyDoesNotGetTheOldLog(t *testing.T) {
	prove(t, setting{nodes: 2}, func(st *cluster) {
		l, removed := st.holdRemoval()
		st.Hold = nil
		st.awaitRemoval(l, removed)
		st.Hold = func(m *sim.Message) bool { return m.RaftOf(1) != nil }
		st.placeOn(l, l.ID, removed.ID)
		removed.StallDisk(true)
		removed.Flush()
		st.Wait(2 * tick)
		if removed.Replica(1) != nil || !slices.Contains(removed.Log().Groups(), 1) {
			st.Failf("the new copy is there too early, or the old log is gone")
		}
		st.Hold = nil
		st.Until("a new copy", 5*time.Second, func() bool { return removed.Replica(1) != nil })
		if slices.Contains(removed.Log().Groups(), 1) {
			st.Failf("the new copy has the log of the old one")
		}
		removed.StallDisk(false)
		st.Until("the copy to catch up", 20*time.Second, st.Healthy)
		st.agree()
	})
}

// A leader is frozen while a follower needs a snapshot. That is replaced and deletes its copy.
// Then the leader goes on, and reaches only that node. With a new copy from it, the two would be a
// majority of their old members.
func TestDeposedLeaderRevivesNoCopy(t *testing.T) {
	t.Run("the map has other nodes", func(t *testing.T) { proveNoRevival(t, 2, 4, 5) })
	t.Run("it has the old nodes again", func(t *testing.T) { proveNoRevival(t, 1, 2, 3) })
}

func proveNoRevival(t *testing.T, last ...kv.NodeID) {
	prove(t, setting{nodes: 5, bounds: keepFew}, func(st *cluster) {
		old, stays, behind := st.node(1), st.node(2), st.node(3)
		st.leaveBehind(behind, 8)
		st.Wait(time.Second)
		old.Pause()
		st.Heal()
		st.isolate(old)
		st.Until("other leaders", 20*time.Second, func() bool {
			return stays.Replica(1).Leading() || behind.Replica(1).Leading()
		})
		st.Wait(3 * time.Second)
		st.placeOn(stays, 1, 2, 4)
		st.Until("the copy to go", time.Minute, func() bool { return behind.Replica(1) == nil })
		stays.put("k", "new")
		st.placeOn(stays, last...)
		st.Until("the map to arrive", time.Second, func() bool {
			return behind.Map().Version() == stays.Map().Version()
		})
		st.Heal()
		st.isolate(old, stays, st.node(4), st.node(5))
		st.isolate(behind, stays, st.node(4), st.node(5))
		st.Hold = func(m *sim.Message) bool { return m.From == old.ID && m.RaftOf(1) == nil }
		old.Resume()
		st.Until("the old leader to give up", 10*time.Second, func() bool {
			if behind.Replica(1) != nil {
				st.Failf("the deleted copy is back")
			}
			return old.Replica(1) == nil || !old.Replica(1).Leading()
		})
	})
}

// A leader is frozen while it is replaced, and one of its old followers gets a new directory, which
// has no record of the deleted copy. That node's answers must not keep the leader in its old term.
func TestDeposedLeaderCountsNoNewDirectory(t *testing.T) {
	prove(t, setting{nodes: 5}, func(st *cluster) {
		old, stays, wiped := st.node(1), st.node(2), st.node(3)
		st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
		old.Pause()
		st.isolate(old)
		st.Wait(5 * time.Second)
		st.placeOn(stays, 2, 4, 5)
		st.Until("the copy to go", time.Minute, func() bool { return wiped.Replica(1) == nil })
		st.Wait(5 * time.Second)
		wiped.Kill()
		wiped.Wipe()
		wiped.Start()
		st.Wait(5 * time.Second)
		if st.Connect(); !old.Replica(1).Leading() {
			st.Failf("the frozen node does not lead")
		}
		old.Resume()
		st.Until("the old copy to go", 20*time.Second, func() bool { return old.Replica(1) == nil })
	})
}

// One map wants a further copy of many shards, some of them on a node that is down. Each
// leader's node makes a few at a time, and those that can't be made keep no others waiting.
func TestCopiesAreMadeFewAtATime(t *testing.T) {
	borders := strings.Split("0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz", "")
	prove(t, setting{nodes: 4, splitAt: borders}, func(st *cluster) {
		by, down := st.node(1), st.node(4)
		st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
		down.Kill()
		st.Wait(5 * time.Second)
		next := *by.Map()
		next.System.Epoch++
		next.Shards = slices.Clone(next.Shards)
		for i := range next.Shards {
			next.Shards[i].Nodes = []kv.NodeID{1, 2, 3, 4}
		}
		st.HoldSnapshots = true
		st.must(st.change(next, nil))
		st.Wait(1200 * time.Millisecond)
		begun := 0
		for _, s := range next.Shards {
			d := st.leader(s.ID).Replica(s.ID).Descriptor()
			if len(d.Nodes) != 4 { // a recovery would think that it has missed the move
				st.Failf("%v has not logged its nodes", s.ID)
			}
			if rep, ok := d.On(down.ID); ok && rep.Learner {
				begun++
			}
		}
		if begun == 0 || begun > 3*4 {
			st.Failf("%d shards have begun a copy on the node that is down", begun)
		}
		if st.Wait(5 * time.Second); len(st.Snapshots) == 0 || len(st.Snapshots) > 3*6 {
			st.Failf("%d snapshots are under way", len(st.Snapshots))
		}
		st.HoldSnapshots = false
		st.Until("the copies on nodes that run", 30*time.Second, func() bool {
			return !slices.ContainsFunc(next.Shards, func(s placement.Shard) bool {
				return by.Replica(s.ID) == nil || st.node(2).Replica(s.ID) == nil ||
					st.node(3).Replica(s.ID) == nil
			})
		})
	})
}
