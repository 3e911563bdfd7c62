package scenarios

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
	"github.com/miruvor/miruvor/internal/worker"
	"github.com/miruvor/miruvor/sim"
)

// A shard goes from two voters to one. The power fails when the removed replica has applied its
// removal, and the leader has not saved that commit. After the restart the leader needs the vote
// of the removed replica once more. Only then may that be deleted.
func TestRemovedReplicaVotesAfterRestart(t *testing.T) {
	prove(t, setting{nodes: 2}, func(st *cluster) {
		l := st.leader(1)
		removed := st.others(l)[0]
		l.put("a", "1")
		st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
		st.holdRemoval(l, removed)
		l.StallDisk(true)
		st.Hold = nil
		st.Until("the removal to be applied", time.Second, func() bool {
			_, listed := removed.Replica(1).Descriptor().On(removed.ID)
			return !listed
		})
		removed.Flush()
		for _, h := range st.nodes {
			h.Crash()
		}
		l.StallDisk(false)
		for _, h := range st.nodes {
			h.Start()
		}

		st.Until("a leader", 10*time.Second, func() bool { return st.leaderOf(1) == l })
		l.expect("a", "1")
		st.Until("the copy to be deleted", 10*time.Second, func() bool {
			return removed.Replica(1) == nil && len(removed.pairs(*l.Map().Shard(1))) == 0
		})
	})
}

// holdRemoval has the leader remove the other replica of shard 1. It returns when both have saved
// that entry, and holds the acknowledgement that would commit it.
func (st *cluster) holdRemoval(l, removed *node) {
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
	next := *l.Map()
	next.System.Epoch++
	next.Shards = slices.Clone(next.Shards)
	next.Shard(1).Nodes = []kv.NodeID{l.ID}
	request := worker.Request{Map: &wire.MapRequest{Next: next.Encode()}}
	st.must(st.await(l.ask(request)).Err)
	st.Until("the removal to be proposed", 10*time.Second, func() bool { return proposed })
	st.Wait(tick)
}

func isChange(e *raftpb.Entry) bool { return e.GetType() == raftpb.EntryConfChange }
