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

// These are the pauses that TestChangesCauseNoPause finds only in a few seeds.

// succeedsSoon fails unless requests succeed before a tick has passed.
func (st *cluster) succeedsSoon(ops ...*op) {
	st.Wait(tick - time.Millisecond)
	for _, o := range ops {
		if o.reply == nil {
			st.Failf("request %d still waits", o.ID)
		}
		st.must(o.reply.Err)
	}
}

// listsFrom returns a range over the keys from one on.
func listsFrom(key string) worker.Request {
	return worker.Request{Range: &kv.RangeRequest{Range: kv.Range{Start: []byte(key)}}}
}

// A follower's question for the commit index comes when the leader has stepped down.
func TestListOutlivesItsLeader(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.Wait(time.Second)
		followers := st.others(st.leader(1))
		st.beginTransfer(1, followers[0])
		st.Drop = func(m *sim.Message) bool {
			return m.Raft != nil && m.Raft.Msg.GetType() == raftpb.MsgReadIndex
		}
		st.succeedsSoon(followers[1].ask(gets()))
	})
}

// A follower waits for a revision to be closed, and its shard is merged instead.
func TestListOutlivesItsShard(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		st.Wait(2 * time.Second) // the nodes tell each other that they can merge shards
		st.Hold = func(m *sim.Message) bool { return m.Request != nil && m.Request.Merge != nil }
		st.merge("m")
		st.Until("the merge to begin", 5*time.Second, func() bool { return len(st.Messages) > 0 })
		follower := st.others(st.leader(2))[0]
		follower.put("z", "1")
		follower.put("a", "1")
		st.Drop = func(m *sim.Message) bool {
			if r := m.RaftOf(2); r != nil {
				r.Closed = 0
			}
			return m.Request != nil && m.Request.Shard == 2 && m.Request.Close != nil
		}
		o := follower.ask(listsFrom("m"))
		st.Settle()
		st.Hold = nil
		st.Until("the merge", 8*tick, func() bool { return len(follower.Map().Shards) == 1 })
		st.succeedsSoon(o)
	})
}

// A shard is split while requests wait for their revision.
func TestRequestsOutliveTheirMap(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		st.Wait(2 * time.Second) // the nodes tell each other that they can split shards
		h := st.others(st.leader(kv.SystemShard))[0]
		st.Hold = func(m *sim.Message) bool { return m.Response != nil && m.Response.Oracle != nil }
		both := &kv.TxnRequest{Success: []kv.Op{{Range: gets("a").Range}, {Range: gets("z").Range}}}
		ops := []*op{h.ask(gets("z")), h.ask(worker.Request{Txn: both})}
		next, err := h.Map().PlanSplit([]byte("t"))
		st.must(err)
		h.ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})
		st.Until("the new shard", 2*time.Second, func() bool { return st.leaderOf(3) != nil })
		st.Hold = nil
		st.succeedsSoon(ops...)
	})
}

// A move is changed while the new copy is a learner. That is removed before the next one votes, so
// it takes no more requests for events.
func TestOutgoingLearnerRefusesPolls(t *testing.T) {
	prove(t, setting{nodes: 5}, func(st *cluster) {
		st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
		l, h := st.leader(1), st.node(4)
		st.placeOn(l, 1, 2, 4)
		st.Until("a learner", 5*time.Second, func() bool { return h.Replica(1) != nil })
		st.placeOn(l, 1, 2, 5)
		st.Until("the new nodes", 5*time.Second, func() bool {
			return slices.Contains(h.Replica(1).Descriptor().Nodes, 5)
		})
		r, last := newRemote(st), l.put("a", "1")
		if resp := r.responses[r.poll(h, last, 0)]; resp == nil || resp.Code != wire.CodeNotLeader {
			st.Failf("the learner answers %+v", resp)
		}
	})
}
