package worker

import (
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// SetFounders sets the nodes with which the cluster began, and their feature level then, 0 if that
// is unknown. Call it before the first pass.
func (rs *Replicas) SetFounders(nodes []kv.NodeID, level wire.Level) {
	rs.levels.Founders, rs.levels.Founding = nodes, level
}

// SetLevel lowers the node's own feature level, so that it stands for the previous release in a
// simulation.
func (rs *Replicas) SetLevel(level wire.Level) {
	rs.levels.Told[rs.cfg.Node] = level
}

// SetMember passes on all that greetings have told the node. Call it after each greeting: a node
// that joins starts its workers first, and only then learns with which release the cluster began.
func (rs *Replicas) SetMember(id member.Identity, peers map[kv.NodeID]member.Peer) {
	for _, node := range slices.Sorted(maps.Keys(peers)) {
		rs.SetPeer(node, peers[node].ReplicaIncarnation(), peers[node].Level)
	}
	if id.Role == wire.RoleReplacement {
		rs.levels.Founding = id.FoundingLevel()
	}
}

// members returns the nodes of the cluster.
func (rs *Replicas) members() []kv.NodeID { return rs.levels.Members(rs.rpc.Map()) }
