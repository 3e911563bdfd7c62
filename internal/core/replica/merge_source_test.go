package replica

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// The taker has agreed to a merge with the members that the giver had when it asked.
func TestGiverWithOtherMembersGivesUp(t *testing.T) {
	for _, changed := range []bool{false, true} {
		c := newCluster(t, 3, DefaultBounds(), ReadLease)
		leader := c.node(1)
		leader.input(func(r *Replica, _ *Output) { r.Campaign() })
		c.wait(time.Second)
		giver, desc := leader.replica.giver, &leader.replica.state.desc
		asked := &wire.Merge{Step: wire.MergePrepare, Number: 5, Descriptor: desc.Encode()}
		leader.input(func(r *Replica, _ *Output) {
			giver.Plan(&placement.Merge{Number: asked.Number, Into: 2})
			if changed {
				r.members.proposeChange(change(raftpb.ConfChangeRemoveNode, 3), desc.Without(3))
			}
		})
		c.settle()
		leader.input(func(*Replica, *Output) {
			giver.receiveAnswer(asked, &wire.Response{Outcome: &wire.Outcome{}})
		})
		c.wait(time.Second)
		if giver.HasGivenUp() != changed || desc.HasGiven() == changed {
			t.Errorf("changed %v: given up %v, merge %+v", changed, giver.HasGivenUp(), desc.Merge)
		}
		c.close()
	}
}
