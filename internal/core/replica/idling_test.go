package replica

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// idleCluster returns a shard on three nodes that is idle on the first, which leads.
func idleCluster(t *testing.T) *cluster {
	t.Helper()
	return idleClusterIn(t, ReadLease)
}

func idleClusterIn(t *testing.T, mode ReadMode) *cluster {
	t.Helper()
	bounds := DefaultBounds()
	bounds.Counts.BlockKeys = 0 // nobody calls CountKeys here
	c := newCluster(t, 3, bounds, mode)
	c.node(1).input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	leader := c.node(1).replica
	for range 200 {
		if leader.Idling().On() {
			return c
		}
		c.wait(50 * time.Millisecond)
	}
	t.Fatal("the shard does not become idle")
	return nil
}

// heartbeat lets time pass, and sends the idle leader's heartbeat to a follower. It
// reports whether the follower took it.
func (c *cluster) heartbeat(to kv.NodeID) bool {
	leader, follower := c.node(1).replica, c.node(to).replica
	h := leader.Idling().Heartbeat(follower.ID())
	h.Refused = !follower.Idling().Receive(c.now, 1, &h)
	leader.Idling().ReceiveAnswer(c.now, c.now, &h)
	return !h.Refused
}

// The shared heartbeats keep the lease of an idle leader, and its followers from voting
// for others.
func TestIdleLease(t *testing.T) {
	c := idleCluster(t)
	defer c.close()
	leader, follower := c.node(1).replica, c.node(2).replica
	var out Output
	for range 50 {
		c.now += wire.Instant(100 * time.Millisecond)
		if !leader.Idling().Tick(c.now, 1000, &out) || !c.heartbeat(2) ||
			!follower.Idling().Tick(c.now, 0, &out) {
			t.Fatal("the shard is not idle any more")
		}
	}
	if !leader.HoldsLease(c.now) || follower.Closed() != 1000 {
		t.Errorf("lease %v, closed %v", leader.HoldsLease(c.now), follower.Closed())
	}
	vote := &raftpb.Message{Type: raftpb.MsgPreVote.Enum(), Term: new(leader.Term() + 1)}
	if !follower.refuseVote(c.now, vote) {
		t.Error("the follower would vote")
	}
	c.now += wire.Instant(time.Second)
	if leader.HoldsLease(c.now) || leader.Idling().Tick(c.now, 1000, &out) ||
		follower.Idling().Tick(c.now, 0, &out) {
		t.Error("the shard is idle although nobody answers")
	}
}

// A follower that has just voted for another leader must not promise anything to the
// old one, although it has not passed the vote on yet.
func TestIdleFollowerHasVoted(t *testing.T) {
	c := idleCluster(t)
	defer c.close()
	if !c.heartbeat(2) {
		t.Fatal("refused")
	}
	follower, rival := c.node(2).replica, c.node(3).replica
	c.now += wire.Instant(400 * time.Millisecond)
	if !follower.Idling().Tick(c.now, 0, new(Output)) {
		t.Fatal("the follower is not idle")
	}
	c.now += wire.Instant(200 * time.Millisecond)
	follower.Receive(c.now, 3, &wire.Raft{Shard: 1, Msg: &raftpb.Message{
		Type: raftpb.MsgVote.Enum(), From: new(uint64(rival.ID())), To: new(uint64(follower.ID())),
		Term: new(follower.Term() + 1), Index: new(uint64(100)), LogTerm: new(follower.Term() + 1),
	}})
	if c.heartbeat(2) {
		t.Error("the follower takes a heartbeat of the old leader")
	}
}

// A node that has stalled finds the heartbeats of its leaders only after a tick. It must
// not begin elections before.
func TestIdleFollowerStalls(t *testing.T) {
	c := idleCluster(t)
	defer c.close()
	c.heartbeat(2)
	follower := c.node(2).replica
	follower.Idling().Tick(c.now, 0, new(Output))
	c.now += wire.Instant(time.Second)
	if follower.Idling().Tick(c.now, 0, new(Output)) {
		t.Error("the follower is idle after a second without a heartbeat")
	}
	if !c.heartbeat(2) {
		t.Error("the follower does not take the next heartbeat")
	}
}

// Work ends the idle state on the leader, and its messages do so on the followers.
func TestIdleEnds(t *testing.T) {
	for name, use := range map[string]func(r *Replica, out *Output){
		"write": func(r *Replica, out *Output) {
			req := wire.Request{Maintenance: wire.Maintenance{Compact: &wire.Compact{Revision: 1}}}
			r.Submit(0, Origin{Node: 9, ID: 1}, &req, out)
		},
		"transfer": func(r *Replica, _ *Output) {
			if err := r.Members().RequestTransfer(2, 1<<62); err != nil {
				t.Error(err)
			}
			r.Idling().Reconsider()
		},
		"move": func(r *Replica, _ *Output) {
			r.Members().SetNodes([]kv.NodeID{1, 2, 4}, nil, 9)
			r.Idling().Reconsider()
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := idleCluster(t)
			defer c.close()
			c.heartbeat(2)
			c.node(1).input(use)
			if c.node(1).replica.Idling().On() {
				t.Error("the leader is idle")
			}
			c.wait(200 * time.Millisecond)
			if c.node(2).replica.Idling().On() {
				t.Error("the follower is idle")
			}
		})
	}
}

// A read leaves a leader idle, unless it still waits at the next tick: then it needs ticks to
// time out.
func TestWaitingReadEndsIdling(t *testing.T) {
	c := idleCluster(t)
	defer c.close()
	c.heartbeat(2)
	leader, out := c.node(1).replica, new(Output)
	leader.Submit(c.now, Origin{Node: 9, ID: 1}, &wire.Request{Range: new(wire.RangeAt)}, out)
	if !leader.Idling().On() || leader.Idling().CanSleep(c.now) {
		t.Error("the leader must be idle and awake")
	}
	if leader.Idling().Tick(c.now, 0, out) {
		t.Error("the leader is idle although the read has no revision")
	}
}

// A follower that has yet to sweep refuses to become idle, even if its leader did not wait for it.
func TestSweepingFollowerIsNotIdle(t *testing.T) {
	c := idleCluster(t)
	defer c.close()
	follower := c.node(2).replica
	follower.idling.on, follower.compaction.sweep.busy = false, true
	if c.heartbeat(2) {
		t.Error("it takes the heartbeat")
	}
	if follower.compaction.sweep.busy = false; !c.heartbeat(2) {
		t.Error("it refuses the heartbeat after the sweep")
	}
}

// A follower that lacks entries must not close the revisions in them.
func TestLaggingFollowerIsNotIdle(t *testing.T) {
	c := idleCluster(t)
	defer c.close()
	follower := c.node(2).replica
	h := c.node(1).replica.Idling().Heartbeat(follower.ID())
	h.Index, h.Closed = h.Index+1, 1000
	if follower.Idling().Receive(c.now, 1, &h) || follower.Closed() == h.Closed {
		t.Errorf("it takes the heartbeat, and has closed %v", follower.Closed())
	}
}

// A read by quorum costs one round of heartbeats, and the shard stays idle. If that round is lost,
// the leader becomes active to repeat it.
func TestQuorumReadLeavesShardIdle(t *testing.T) {
	c := idleClusterIn(t, ReadQuorum)
	defer c.close()
	leader := c.node(1).replica
	read := func(r *Replica, out *Output) {
		r.Confirm(c.now, Origin{Node: 9, ID: 1}, &wire.Response{Code: wire.CodeRetry}, out)
	}
	c.node(1).input(read)
	c.settle()
	if leader.reads.pending() || !leader.Idling().Tick(c.now, 0, new(Output)) || !c.heartbeat(2) {
		t.Fatal("the read is not answered, or the shard is active after it")
	}
	read(leader, new(Output))
	leader.Ready(c.now, new(Output))
	if leader.Idling().Tick(c.now, 0, new(Output)) {
		t.Error("the leader stays idle although no quorum has answered")
	}
}

// Without a lease, a leader closes a revision once a majority has answered a later heartbeat.
// Answers to earlier ones prove nothing, however little time its own clock shows.
func TestHeartbeatsCloseWithoutLease(t *testing.T) {
	c := idleClusterIn(t, ReadQuorum)
	defer c.close()
	leader := c.node(1).replica
	observe := func() kv.Revision {
		c.now++
		leader.Closing().ObserveAllocated(c.now, 1000)
		c.now++
		return leader.Closed()
	}
	c.heartbeat(2)
	observe()
	if observe() == 1000 {
		t.Error("the leader has closed a revision that it learned after the last answer")
	}
	c.heartbeat(2)
	if observe() != 1000 {
		t.Error("the leader has not closed the revision after an answer")
	}
}
