package replica

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// The target has agreed to a merge with the members that the source had when it asked.
func TestSourceWithOtherMembersGivesUp(t *testing.T) {
	for _, changed := range []bool{false, true} {
		c := newCluster(t, 3, DefaultBounds(), ReadLease)
		leader := c.node(1)
		leader.input(func(r *Replica, _ *Output) { r.Campaign() })
		c.wait(time.Second)
		source, desc := leader.replica.mergeSource, &leader.replica.state.desc
		asked := &wire.Merge{Step: wire.MergePrepare, Number: 5, Descriptor: desc.Encode()}
		leader.input(func(r *Replica, _ *Output) {
			source.Plan(&placement.Merge{Number: asked.Number, Into: 2})
			if changed {
				r.members.proposeChange(change(raftpb.ConfChangeRemoveNode, 3), desc.Without(3))
			}
		})
		c.settle()
		leader.input(func(*Replica, *Output) {
			source.receiveAnswer(asked, &wire.Response{Outcome: &wire.Outcome{}})
		})
		c.wait(time.Second)
		if source.HasGivenUp() != changed || desc.HasGiven() == changed {
			t.Errorf("changed %v: given up %v, merge %+v", changed, source.HasGivenUp(), desc.Merge)
		}
		c.close()
	}
}

// A change of members that was proposed before a merge began, and is applied after, has no effect.
func TestChangeBehindMerge(t *testing.T) {
	c := newCluster(t, 3, DefaultBounds(), ReadLease)
	defer c.close()
	leader := c.node(1)
	leader.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.wait(time.Second)
	leader.input(func(r *Replica, _ *Output) {
		desc := &r.state.desc
		r.mergeTarget.propose(c.now, mergeRecord{
			step: mergeBegin, number: 5, with: 2, epoch: desc.MemberEpoch,
		})
		r.members.proposeChange(change(raftpb.ConfChangeRemoveNode, 3), desc.Without(3))
	})
	c.settle()
	for _, n := range c.nodes {
		if desc := &n.replica.state.desc; !desc.IsFixed() || len(desc.Replicas) != 3 {
			t.Errorf("%v has the replicas %+v and the merge %+v", n.id, desc.Replicas, desc.Merge)
		}
	}
}
