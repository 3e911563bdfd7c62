package replica

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// reclaiming counts the spans whose space it is asked to free.
type reclaiming struct {
	engine.Engine
	spans int
}

func (e *reclaiming) Reclaim(engine.Span, int64) { e.spans++ }

// The system shard has a range without bounds, but none of its keys.
func TestDeleteReclaimsOwnKeys(t *testing.T) {
	for shard, want := range map[kv.ShardID]int{kv.SystemShard: 0, 1: 2} { // versions, history
		e := &reclaiming{Engine: memory.New()}
		desc := placement.NewDescriptor(placement.Shard{ID: shard, Nodes: []kv.NodeID{1}})
		if err := deleteState(e, &desc, desc.Range()); err != nil || e.spans != want {
			t.Errorf("%v: %d spans, %v", shard, e.spans, err)
		}
	}
}

// The last voter leads as soon as the lease of its removed leader is over, and no earlier.
func TestLastVoterSucceedsRemovedLeader(t *testing.T) {
	c := idleCluster(t)
	defer c.close()
	for _, id := range []kv.ReplicaID{3, 1} {
		c.node(1).input(func(r *Replica, _ *Output) {
			next := r.state.desc.Without(id)
			r.members.proposeChange(change(raftpb.ConfChangeRemoveNode, id), next)
		})
		c.settle()
	}
	last := c.node(2).replica
	promised := last.leaderLease.promised
	if last.Descriptor().Voters() != 1 || promised <= c.now {
		t.Fatalf("replicas %v, a promise until %v", last.Descriptor().Replicas, promised)
	}
	const tick = 50 * time.Millisecond
	for c.now < promised {
		if last.Leading() {
			t.Fatal("it leads during the lease")
		}
		c.wait(tick)
	}
	if !last.Leading() {
		t.Errorf("it does not lead %v after the lease", time.Duration(c.now-promised))
	}
}

// Of two replicas that leave, the one that is lost or down goes first. The other order would leave
// three of four voters, of which none may fail.
func TestAbsentReplicaIsRemovedFirst(t *testing.T) {
	for _, lost := range []bool{false, true} {
		c := newCluster(t, 5, DefaultBounds(), ReadLease)
		c.node(1).input(func(r *Replica, _ *Output) { r.Campaign() })
		c.wait(time.Second)
		m := c.node(1).replica.members
		m.state.desc.Nodes = []kv.NodeID{1, 2, 4}
		if m.leaderLease.acks[5] = 0; lost { // the lost directory has answered a moment ago
			m.SetPeer(5, 55)
			m.peersAt = m.leaderLease.acks[2]
			m.leaderLease.acks[5] = m.peersAt - 1
		}
		if cc, _, _ := m.nextChange(c.now); cc.GetNodeId() != 5 {
			t.Errorf("lost %v: the next change is %v", lost, cc)
		}
		c.close()
	}
}
