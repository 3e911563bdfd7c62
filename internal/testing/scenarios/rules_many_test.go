package scenarios

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/sim"
)

// many returns a setting with so many shards. The key "z" is in the last one.
func many(shards int) setting {
	var set setting
	for i := 1; i < shards; i++ {
		set.splitAt = append(set.splitAt, fmt.Sprintf("k%04d", i))
	}
	return set
}

// asleep waits until the nodes have named no shard of keys for a second, but the few that are
// left over from bundles.
func (st *cluster) asleep() {
	last, drop := st.nodes[0].Now(), st.Drop
	st.Drop = func(m *sim.Message) bool {
		if m.Raft != nil && m.Raft.Shard != kv.SystemShard ||
			m.Heartbeats != nil && len(m.Heartbeats.Shards) >= 8 {
			last = st.nodes[0].Now()
		}
		return false
	}
	st.Until("all shards to sleep", 30*time.Second, func() bool {
		return time.Duration(st.nodes[0].Now()-last) > time.Second
	})
	st.Drop = drop
}

// Sleeping shards go on closing revisions, and their followers keep their promise not to vote.
func TestSleepingShards(t *testing.T) {
	const last = 30
	prove(t, many(last), func(st *cluster) {
		old := st.leader(last)
		old.put("z", "1")
		st.asleep()
		rev := old.put("a", "1")
		st.Wait(500 * time.Millisecond)
		local := gets("z")
		local.Range.Serializable = true
		if r := st.await(st.others(old)[0].ask(local)); r.Range.Revision < rev {
			st.Failf("a follower has closed %v, not %v", r.Range.Revision, rev)
		}

		st.Wait(3 * time.Second)
		st.isolate(old)
		st.Until("another leader", 2500*time.Millisecond, func() bool {
			return st.leaderOf(last) != nil && st.leaderOf(last) != old
		})
		st.leader(last).put("z", "2")
		o := old.ask(gets("z"))
		st.Wait(time.Second)
		if o.reply != nil && o.reply.Err == nil && value(o.reply.Range) != "2" {
			st.Failf("the old leader tells %q", value(o.reply.Range))
		}
		st.agree()
	})
}

// When a node with a hundred leaders is lost, the others hold the elections in turns. All shards
// get a leader, and sleep again once the node is back.
func TestElectionsTakeTurns(t *testing.T) {
	suite.SkipUnlessLong(t)
	const last, inOneTickMax = 300, 40
	prove(t, many(last), func(st *cluster) {
		st.asleep()
		old, other := st.nodes[0], st.nodes[1]
		campaigns := map[time.Duration]int{}
		st.Drop = func(m *sim.Message) bool {
			if m.From == other.ID && m.To == old.ID && m.Raft != nil &&
				m.Raft.Msg.GetType() == raftpb.MsgPreVote {
				campaigns[time.Duration(other.Now())/(20*time.Millisecond)]++
			}
			return m.From == old.ID || m.To == old.ID
		}
		st.Wait(5 * time.Second)
		for _, count := range campaigns {
			if count > inOneTickMax {
				st.Failf("%d elections begin at once", count)
			}
		}
		for _, s := range st.Shards() {
			if l := st.leaderOf(s.ID); l == nil || l == old {
				st.Failf("shard %v has no new leader", s.ID)
			}
		}
		st.Drop = nil
		st.asleep()
		old.put("z", "1")
		st.agree()
	})
}

// Replicas that wait for their turn tell of no leader, and of the nodes that could elect one.
func TestStatusWhileWaitingForTurn(t *testing.T) {
	suite.SkipIfQuick(t)
	prove(t, many(300), func(st *cluster) {
		h := st.node(1)
		st.asleep()
		st.isolate(h)
		st.Wait(800 * time.Millisecond)
		leaderless := 0
		for _, s := range h.Worker().Replicas().Status() {
			if s.Leader != 0 {
				continue
			}
			if leaderless++; len(s.Nodes) != 3 || len(s.Replicas) > 0 {
				st.Failf("%+v", s)
			}
		}
		if leaderless < 100 {
			st.Failf("only %d shards have no leader", leaderless)
		}
	})
}

// More than a thousand shards learn of a compaction some at a time, and all of them do. Metrics
// leave out those that sleep.
func TestCompactionOfManyShards(t *testing.T) {
	suite.SkipUnlessLong(t)
	const last = worker.ShardsListedMax + 50
	prove(t, many(last), func(st *cluster) {
		n := st.nodes[0]
		n.put("z", "1")
		rev := n.put("z", "2")
		st.asleep()
		if listed := len(n.Worker().Load().Shards); listed > 50 {
			st.Failf("metrics list %d shards", listed)
		}
		asked, askedMax := 0, 0
		st.Drop = func(m *sim.Message) bool {
			if m.Request != nil && m.Request.Compact != nil {
				asked++
			} else if m.Response != nil && m.Response.Compacted != nil {
				asked--
			}
			askedMax = max(askedMax, asked)
			return false
		}
		n.ask(compacts(rev))
		st.Until("all shards to have the floor", time.Minute, func() bool {
			return !slices.ContainsFunc(st.Shards(), func(s placement.Shard) bool {
				return n.Replica(s.ID).Compacted() < rev
			})
		})
		if askedMax == 0 || askedMax > 100 {
			st.Failf("%d shards of other nodes were asked at once", askedMax)
		}
	})
}

// A pass reads the history of a few shards only. The others must not wait for a tick, which
// sleeping shards don't get.
func TestHistoryOfManyShards(t *testing.T) {
	const shards = 30
	prove(t, many(shards), func(st *cluster) {
		n := st.nodes[0]
		var last kv.Revision
		for i := range shards {
			last = n.put(fmt.Sprintf("k%04d", i), "1")
		}
		st.asleep()
		w := n.watch(kv.Range{}, 2)
		st.Until("the history", 40*time.Millisecond, func() bool { return w.upTo >= last })
	})
}
