package replica

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/wire"
)

// A follower takes the leadership although the offer comes together with the commit of a change
// of members.
func TestOfferBeforeChangeIsApplied(t *testing.T) {
	c := idleCluster(t)
	defer c.close()
	leader, follower := c.node(1).replica, c.node(2).replica
	c.node(1).input(func(r *Replica, _ *Output) {
		r.members.proposeChange(change(raftpb.ConfChangeAddNode, 2), r.state.desc.WithPreferred(2))
	})
	for leader.Descriptor().Preferred != 2 {
		if !c.saveOne() && !c.deliverOne() {
			t.Fatal("the change is not committed")
		}
	}
	if follower.Descriptor().Preferred == 2 {
		t.Fatal("the follower knows too early")
	}
	c.node(2).input(func(r *Replica, _ *Output) {
		for _, kind := range []raftpb.MessageType{raftpb.MsgHeartbeat, raftpb.MsgTimeoutNow} {
			r.Receive(c.now, 1, &wire.Raft{Msg: &raftpb.Message{
				Type: kind.Enum(), From: new(uint64(1)), To: new(uint64(2)),
				Term: new(leader.Term()), Commit: new(leader.Applied().Index),
			}})
		}
	})
	if c.settle(); !follower.Leading() {
		t.Error("the follower has ignored the offer")
	}
}
