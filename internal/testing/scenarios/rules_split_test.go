package scenarios

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// split splits a shard at a key, which becomes the first one of the new shard.
func (st *cluster) split(at string) {
	next, err := st.node(1).Map().PlanSplit([]byte(at))
	st.must(err)
	st.node(1).ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})
	st.Wait(5 * time.Second)
}

// splitWithout3 splits a shard while node 3 is cut off. Afterwards node 3 gets the new
// shard map, but no Raft messages of the shard.
func (st *cluster) splitWithout3() {
	last := st.node(3)
	st.node(1).put("a", "1")
	st.node(1).put("z", "1")
	st.Wait(2 * time.Second) // the nodes tell each other that they can split shards
	st.isolate(last)
	st.split("m")
	for _, h := range st.others(last) {
		if h.Replica(2) == nil {
			st.Failf("%v has no replica of the new shard", h.ID)
		}
	}
	st.Drop = func(m *sim.Message) bool { return m.RaftOf(1) != nil && m.To == last.ID }
	st.Connect()
	st.Wait(3 * time.Second)
	if last.Map().Shard(2) == nil || last.Replica(2) != nil {
		st.Failf("node 3 does not know the new shard, or has a replica")
	}
}

// elect fails unless the new shard gets another leader when its own dies. Node 3 has to
// vote for that.
func (st *cluster) elect() {
	lost := st.leader(2)
	next := st.others(lost, st.node(3))[0]
	lost.Crash()
	st.Until(next.ID.String()+" to lead the new shard", 10*time.Second, func() bool {
		return next.Replica(2).Leader() == next.ID
	})
}

// A node that missed a split dies when its engine has the snapshot of the shard, and
// its log does not have it yet. It can still vote in the new shard.
func TestVoteAfterCrashInSnapshot(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		h := st.node(3)
		st.splitWithout3()
		l := st.leader(1)
		var rev kv.Revision
		for range 20 {
			rev = l.put("a", "2")
		}
		l.Flush()
		st.Drop = nil
		installed := func() bool {
			for _, err := range mvcc.History(h.Engine(), 1, rev, 0) {
				st.must(err)
				return true
			}
			return false
		}
		st.HoldSnapshots = true
		st.AwaitSnapshot()
		st.HoldSnapshots = false
		for !installed() {
			if !st.Round() {
				st.Failf("the snapshot is not installed")
			}
		}
		if !h.Saving() {
			st.Failf("the log knows of the snapshot already")
		}
		h.Kill()
		h.Start()
		st.elect()
		st.agree()
	})
}

// A node missed a split, and then its replica of the shard was removed. It can still
// vote in the new shard.
func TestVoteWithoutParent(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		h := st.node(3)
		st.splitWithout3()
		st.Drop = func(m *sim.Message) bool { // the answer that it was removed has no term
			return m.RaftOf(1) != nil && m.To == h.ID && m.Raft.Msg.GetTerm() != 0
		}
		st.Hold = func(m *sim.Message) bool { return m.RaftOf(2) != nil && m.To == h.ID }
		st.placeOn(st.node(1), 1, 2)
		st.Until("the replica to go", 20*time.Second, func() bool { return h.Replica(1) == nil })
		if h.Replica(2) != nil {
			st.Failf("it has a replica of the new shard")
		}
		st.Hold = nil
		st.elect()
		st.agree()
	})
}

// A node missed a split, and then the shard was merged into another one. It can still vote in the
// new shard.
func TestVoteWithMergedParent(t *testing.T) {
	prove(t, setting{nodes: 5}, func(st *cluster) {
		first, second, away := st.node(1), st.node(2), st.node(3)
		st.Wait(2 * time.Second) // the nodes tell each other that they can split shards
		st.split("h")
		st.placeShard(first, kv.SystemShard, 1, 4, 5)
		st.placeOn(first, 1, 4, 5)
		first.put("z", "1")
		st.Wait(10 * time.Second)
		away.Kill()
		st.Wait(3 * time.Second)
		st.split("t") // shard 3, of nodes 1 to 3
		st.merge("h")
		for range 30 {
			for _, h := range st.others(away) {
				h.Flush()
			}
			st.Wait(500 * time.Millisecond)
		}
		if first.Map().MergedShard(2) == nil || first.Map().PlansMerge() {
			st.Failf("shard 2 is not merged")
		}
		second.Kill()
		st.Wait(5 * time.Second)
		away.Start()
		st.Until("shard 3 to elect", 30*time.Second, func() bool { return st.leaderOf(3) != nil })
		first.expect("z", "1")
	})
}

// The followers take long to open a new shard. Its first leader waits for them, and no election
// is needed.
func TestFirstLeaderWaitsForFlushes(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.Wait(2 * time.Second) // the nodes tell each other that they can split shards
		l := st.leader(1)
		for _, h := range st.others(l) {
			h.SlowFlush(2 * time.Second)
		}
		st.split("m")
		if r := l.Replica(2); !r.Leading() || r.Term() != 1 {
			st.Failf("the new shard is in term %d", r.Term())
		}
	})
}

// Once the leader has proposed the start of the new shard, it answers nothing until it
// has applied that entry: other replicas may have applied it before.
func TestSplitFreezesShard(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		l.put("a", "1")
		l.put("z", "1")
		st.Wait(2 * time.Second)
		frozen := false
		st.Drop = func(m *sim.Message) bool {
			if m.From != l.ID || m.Raft == nil {
				return false
			}
			frozen = frozen || slices.ContainsFunc(m.Raft.Msg.GetEntries(), isDivide)
			return frozen && m.Raft.Msg.GetType() == raftpb.MsgApp
		}
		next, err := l.Map().PlanSplit([]byte("m"))
		st.must(err)
		l.ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})
		st.Until("the shard to be frozen", 50*time.Second, func() bool { return frozen })
		if l.Replica(2) != nil {
			st.Failf("the shard is split already")
		}
		a, z := l.ask(gets("a")), l.ask(gets("z"))
		st.Wait(500 * time.Millisecond)
		if a.reply != nil || z.reply != nil {
			st.Failf("it answers %+v and %+v", a.reply, z.reply)
		}
		st.Drop = nil
		if st.await(a).Err != nil || st.await(z).Err != nil {
			st.Failf("after the split, it answers %+v and %+v", a.reply, z.reply)
		}
		st.agree()
	})
}

// The leader does not start the new shard while a follower says that it is still copying,
// unless that follower falls silent.
func TestSplitWaitsForFollowers(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		slow := st.others(l)[0]
		l.put("z", "1")
		st.Wait(2 * time.Second)
		st.Drop = func(m *sim.Message) bool {
			if raft := m.RaftOf(1); raft != nil && m.From == slow.ID {
				raft.Copying = raft.Msg.GetType() == raftpb.MsgHeartbeatResp
			}
			return false
		}
		if st.split("m"); l.Replica(2) != nil {
			st.Failf("the shard is split")
		}
		slow.Crash()
		st.Until("the split", 5*time.Second, func() bool { return l.Replica(2) != nil })
		st.Drop = nil
		slow.Start()
		st.agree()
	})
}

// History is copied at a steady pace, also while no request comes: here 2,560 entries a second.
func TestHistoryIsCopiedAtAPace(t *testing.T) {
	prove(t, setting{bounds: smallParts}, func(st *cluster) {
		l := st.leader(1)
		for range 2500 {
			l.put("z", "1")
		}
		st.Wait(2 * time.Second)
		next, err := l.Map().PlanSplit([]byte("m"))
		st.must(err)
		began := st.Now()
		l.ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})
		st.Until("the split", 2*time.Second, func() bool { return l.Replica(2) != nil })
		if took := st.Now() - began; took < 800*time.Millisecond {
			st.Failf("it took only %v", took)
		}
	})
}

// A follower that was down during a split copies at full speed: the new shard may need its vote.
func TestLateFollowerCopiesAtOnce(t *testing.T) {
	prove(t, setting{bounds: smallParts}, func(st *cluster) {
		l := st.leader(1)
		late := st.others(l)[0]
		for range 2000 {
			l.put("z", "1")
		}
		st.Wait(2 * time.Second)
		late.Flush()
		late.Kill()
		st.split("m")
		late.Start()
		st.Until("its new replica", time.Second, func() bool { return late.Replica(2) != nil })
		st.Wait(2 * time.Second) // it deletes what it has given up
		st.agree()
	})
}

// smallParts makes one entry of the history a part of the copying.
func smallParts(b *replica.Bounds) { b.PartKeysMax = 100 }

// isDivide reports whether an entry starts the new shard of a split (kind 15).
func isDivide(e *raftpb.Entry) bool { return len(e.GetData()) > 0 && e.GetData()[0] == 15 }

// A new shard has a leader at once, on the node that leads the shard it was split off
// from, although no vote arrives.
func TestNewShardNeedsNoElection(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		l.put("a", "1")
		l.put("z", "1")
		st.Wait(2 * time.Second)
		st.Drop = func(m *sim.Message) bool {
			return m.Raft != nil && m.Raft.Shard == 2 && slices.Contains([]raftpb.MessageType{
				raftpb.MsgPreVote, raftpb.MsgVote, raftpb.MsgPreVoteResp, raftpb.MsgVoteResp,
			}, m.Raft.Msg.GetType())
		}
		st.split("m")
		if r := l.Replica(2); r == nil || !r.Leading() || r.Term() != 1 {
			st.Failf("%v does not lead the new shard", l.ID)
		}
		l.put("z", "2")
		st.Drop = nil
		st.agree()
	})
}

// A compaction is not answered while the shard map lacks a new shard, in which
// compacted revisions could still be read. Then the new shard is compacted, too.
func TestCompactionDuringSplit(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		first, second := st.node(1), st.node(2)
		first.put("a", "1")
		last := first.put("z", "1")
		st.transfer(1, second)
		st.Drop = func(m *sim.Message) bool {
			return m.From == second.ID && m.Request != nil && m.Request.Map.Once()
		}
		st.split("c")
		if second.Replica(3) == nil || first.Map().Shard(3) != nil {
			st.Failf("the shard is not split, or the map has the new one")
		}
		o := first.ask(compacts(last))
		st.Wait(time.Second)
		if o.reply != nil {
			st.Failf("the compaction is answered: %+v", o.reply)
		}
		st.Drop = nil
		if r := st.await(o); r.Err != nil {
			st.Failf("the compaction: %w", r.Err)
		}
		for shard := kv.ShardID(1); shard <= 3; shard++ {
			if floor := first.Replica(shard).Compacted(); floor != last {
				st.Failf("the floor of %v is %v, want %v", shard, floor, last)
			}
		}
		st.agree()
	})
}

// A new shard has its parent's floor from the start: the versions below may be gone, and a
// serializable read does not ask the oracle.
func TestNewShardBeginsWithTheFloor(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		h := st.node(1)
		h.put("z", "1")
		floor := h.put("z", "2")
		h.compact(floor)
		st.Wait(2 * time.Second) // the nodes tell each other that they can split shards
		st.Drop = func(m *sim.Message) bool { return m.RaftOf(2) != nil }
		st.split("m")
		for _, h := range st.nodes {
			if r := h.Replica(2); r == nil || r.Compacted() != floor {
				st.Failf("%v has no new shard with the floor %v", h.ID, floor)
			}
		}
	})
}

// The leader starts the new shard, and is cut off before its followers learn of the commit. Its
// successor applies the same entry as a leader, but must not lead the new shard in the same term.
func TestNewShardHasOneFirstLeader(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.Wait(2 * time.Second) // the nodes tell each other that they can split shards
		l, divide := st.leader(1), uint64(0)
		st.Drop = func(m *sim.Message) bool {
			if m.From != l.ID || m.Raft == nil || m.Raft.Shard == kv.SystemShard {
				return false
			}
			entries := m.Raft.Msg.GetEntries()
			if i := slices.IndexFunc(entries, isDivide); i >= 0 {
				divide = entries[i].GetIndex()
			}
			return m.Raft.Shard == 2 || divide != 0 && m.Raft.Msg.GetCommit() >= divide
		}
		next, err := l.Map().PlanSplit([]byte("m"))
		st.must(err)
		l.ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})
		st.Until("the split", 5*time.Second, func() bool { return l.Replica(2) != nil })
		st.isolate(l)
		st.Until("another leader of the new shard", 20*time.Second, func() bool {
			return st.leaderOf(2) != nil && st.leaderOf(2) != l
		})
		if h := st.leader(2); h.Replica(2).Term() == 1 {
			st.Failf("%v and %v have both led in term 1", l.ID, h.ID)
		}
		st.agree()
	})
}
