package sim

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// forgottenPromise is an armed fault: voter restarts just when candidate requests its
// vote, and must not forget its promise to the leader not to vote for another.
type forgottenPromise struct {
	shard                    kv.ShardID
	leader, candidate, voter kv.NodeID
}

// startForgottenPromise cuts the link between a shard's leader and one of its voters, the
// candidate, which will start an election.
func (c *faults) startForgottenPromise() {
	shards := c.allShards()[1:]
	s := shards[c.rng.IntN(len(shards))]
	leader := c.leader(s.ID)
	if leader == nil || len(s.Nodes) != 3 {
		return
	}
	p := &forgottenPromise{shard: s.ID, leader: leader.Leader()}
	others := slices.DeleteFunc(slices.Clone(s.Nodes), func(id kv.NodeID) bool {
		return id == p.leader
	})
	first := c.rng.IntN(2)
	p.candidate, p.voter = others[first], others[1-first]
	c.forgottenPromise = p
	c.probe.struck(FaultForgottenPromise)
	c.cutFor(2*time.Second, []link{{p.leader, p.candidate}, {p.candidate, p.leader}})
}

// crashAtVoteRequest is called for every message that a node sends. When the candidate
// requests votes, the third voter restarts, and votes against its promise if it does
// not wait first. The leader does not notice, and may go on serving reads.
func (c *faults) crashAtVoteRequest(n *node, m *wire.Message) {
	p := c.forgottenPromise
	if p == nil || m.Raft == nil || n.id != p.candidate || m.Raft.Shard != p.shard ||
		m.Raft.Msg.GetType() != raftpb.MsgPreVote {
		return
	}
	c.forgottenPromise = nil
	if voter := c.nodes[p.voter]; !c.healed && voter.state != down {
		c.cutFor(time.Second, []link{{p.leader, p.voter}, {p.voter, p.leader}})
		voter.reboot(100)
	}
}
