package replica

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// A follower takes the leadership although the offer comes together with the commit of a change
// of members. It does not if it applies the change only after the leader has given up.
func TestOfferBeforeChangeIsApplied(t *testing.T) {
	for _, late := range []bool{false, true} {
		if took := takesEarlyOffer(t, late); took == late {
			t.Errorf("applied late: %v; took the offer: %v", late, took)
		}
	}
}

func takesEarlyOffer(t *testing.T, late bool) bool {
	t.Helper()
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
		if late {
			c.now += wire.Instant(time.Second)
		}
	})
	c.settle()
	return follower.Leading()
}

// A replica that reports itself as the leader takes a request to hand over, even before it has
// applied an entry of its term.
func TestTransferIsRequestedRightAfterElection(t *testing.T) {
	c := newCluster(t, 3, DefaultBounds(), ReadLease)
	defer c.close()
	first := c.node(1)
	first.input(func(r *Replica, _ *Output) { r.Campaign() })
	for first.replica.Leader() != 1 {
		if !c.saveOne() && !c.deliverOne() {
			t.Fatal("it is not elected")
		}
	}
	if first.replica.Leading() {
		t.Fatal("it serves too early")
	}
	c.must(first.replica.Members().RequestTransfer(2, c.now+wire.Instant(time.Minute)))
	c.wait(time.Second)
	if !c.node(2).replica.Leading() {
		t.Error("the leadership has not moved")
	}
}
