package worker

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// removalChecks ask other nodes whether replicas here without a leader were removed:
// leaders send nothing to removed replicas. The shard may be on new nodes by now, so they
// ask for a newer map, too.
type removalChecks struct {
	replicas  *Replicas
	lifecycle *lifecycle
	effects   *Effects
	// askedAt is when tick last asked about replicas without a leader, outgoingAt about those
	// that expect their removal.
	askedAt, outgoingAt wire.Instant
}

// The times between two checks. An operator may wait for an outgoing replica.
const (
	removalCheckPause  = wire.Instant(time.Second)
	outgoingCheckPause = wire.Instant(100 * time.Millisecond)
)

func (c *removalChecks) tick(now wire.Instant) {
	if now >= c.outgoingAt+outgoingCheckPause {
		c.outgoingAt = now
		for _, r := range c.replicas.ticked {
			if !r.IsEmpty() && r.Members().IsOutgoing() && r.HearsLeader(now) {
				c.askAbout(r)
			}
		}
	}
	if now < c.askedAt+removalCheckPause {
		return
	}
	c.askedAt = now
	for _, r := range c.replicas.ticked { // idle replicas have a leader
		if !r.HearsLeader(now) {
			c.askAbout(r)
			c.replicas.rpc.RefreshMap(now)
		}
	}
}

// askAbout asks all nodes that may have the shard whether a replica here was removed.
func (c *removalChecks) askAbout(r *replica.Replica) {
	var nodes []kv.NodeID
	if s := c.replicas.rpc.Shard(r.Shard()); s != nil {
		nodes = slices.Clone(s.Nodes)
	}
	for _, rep := range r.Descriptor().Replicas {
		nodes = append(nodes, rep.Node)
	}
	slices.Sort(nodes)
	for _, node := range slices.Compact(nodes) {
		if node == c.replicas.cfg.Node {
			continue
		}
		c.effects.send(node, wire.Message{Raft: &wire.Raft{Shard: r.Shard(), Msg: &raftpb.Message{
			Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(r.ID())),
		}}})
	}
}

// isAboutRemoval reports whether a message is a question of askAbout, or its answer: a
// heartbeat message without a term. Raft's own heartbeats have a term. Other types may
// lack it: a leader that has just become a follower forwards reads so (MsgReadIndex).
func isAboutRemoval(m *raftpb.Message) bool {
	heartbeat := m.GetType() == raftpb.MsgHeartbeat || m.GetType() == raftpb.MsgHeartbeatResp
	return heartbeat && m.GetTerm() == 0
}

// receive handles a question of askAbout, and its answer.
func (c *removalChecks) receive(from kv.NodeID, m *wire.Raft) {
	r, ok := c.replicas.touch(m.Shard)
	if !ok {
		return
	}
	asker, removed := kv.ReplicaID(m.Msg.GetFrom()), kv.ReplicaID(m.Msg.GetTo())
	switch {
	case removed != 0 && removed == r.ID():
		c.lifecycle.removeReplaced(r)
	case removed == 0 && r.Descriptor().IsRemoved(asker) && r.Members().ChangeSettled():
		c.effects.send(from, wire.Message{Raft: &wire.Raft{Shard: m.Shard, Msg: &raftpb.Message{
			Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(asker)),
		}}})
	}
}
