package placement

import (
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// JoinAsLearner is Join for a node that votes only after Promote.
func (m *Map) JoinAsLearner(name, peer string, r *Reports) (Map, error) {
	return m.add(Node{Name: name, Peer: peer, State: NodeLearner}, r)
}

// StandbysOf returns the nodes that should have a standby of a shard: a replica that follows the
// log and never votes. Learners have one of each shard that has room for another voter. A merge
// needs all replicas to vote, so its shards have none meanwhile.
func (m *Map) StandbysOf(s *Shard) (nodes []kv.NodeID) {
	if len(s.Nodes) >= m.System.Replicas {
		return nil
	}
	for i := range m.Nodes {
		if m.Nodes[i].State == NodeLearner && !m.awaitsMerge(s) {
			nodes = append(nodes, m.Nodes[i].ID)
		}
	}
	return nodes
}

// Promote returns the map in which a learner is a voting member, of the shards of which it has
// standbys. It returns kv.ErrConflict until these have caught up.
func (m *Map) Promote(id kv.NodeID, r *Reports) (Map, error) {
	next := m.next()
	n := next.Node(id)
	switch {
	case n == nil || n.State == NodeGone:
		return Map{}, fmt.Errorf("%w: %d", kv.ErrNodeNotFound, uint64(id))
	case r.answered[id] == nil:
		return Map{}, kv.Because(kv.ErrConflict, "%s does not answer", m.NameOf(id))
	case n.State == NodeLeaving || n.State == NodeDrained:
		return Map{}, kv.Because(kv.ErrConflict, "%s is %s", m.NameOf(id), n.State)
	case n.State == NodeMember:
		return Map{}, kv.Invalid("%s is no learner", m.NameOf(id))
	}
	n.State = NodeMember
	var behind []kv.ShardID
	next.all(func(s *Shard) {
		if len(s.Nodes) >= m.System.Replicas {
			return
		}
		if s.Nodes = append(slices.Clone(s.Nodes), id); !r.hasCaughtUp(id, s.ID) {
			behind = append(behind, s.ID)
		}
	})
	if len(behind) > 0 {
		return Map{}, kv.Because(kv.ErrConflict, "%s has not caught up with %s", m.NameOf(id),
			m.NameShards(behind...))
	}
	return next, next.Validate()
}

// standbyLagMax is how many entries a standby may lack at its promotion. Under load all lack some.
const standbyLagMax = 1000

func (r *Reports) hasCaughtUp(node kv.NodeID, shard kv.ShardID) bool {
	st := r.leaders[shard]
	if st == nil {
		return false
	}
	// A recovery may have made the standby the shard's voter.
	return votesOn(st, node) || slices.ContainsFunc(st.Standbys, func(rep kv.ReplicaStatus) bool {
		return rep.Node == node && !rep.Silent && rep.Match > 0 && rep.Lag <= standbyLagMax
	})
}
