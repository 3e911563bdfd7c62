package worker

import (
	"cmp"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// SetFounders sets the nodes with which the cluster began, and the highest kind of log entry of
// their release, 0 if that is unknown. The cluster has no earlier release to go back to. Call it
// before the first pass.
func (rs *Replicas) SetFounders(nodes []kv.NodeID, kinds wire.EntryKind) {
	rs.founders, rs.foundingKinds = nodes, kinds
	if r, ok := rs.byShard[kv.SystemShard]; ok {
		rs.tellKinds(r, rs.entryKinds())
	}
}

// SetMember passes on all that greetings have told the node. Call it after each greeting: a node
// that joins starts its workers first, and only then learns with which release the cluster began.
func (rs *Replicas) SetMember(id member.Identity, peers map[kv.NodeID]member.Peer) {
	for _, node := range slices.Sorted(maps.Keys(peers)) {
		rs.SetPeer(node, peers[node].ReplicaIncarnation(), peers[node].Kinds)
	}
	if kinds := id.FoundingKinds(); id.Role == wire.RoleReplacement && kinds != rs.foundingKinds {
		rs.foundingKinds = kinds
		rs.kindsChanged()
	}
}

func (rs *Replicas) kindsChanged() {
	all := rs.entryKinds()
	rs.tellAll(func(r *replica.Replica) { rs.tellKinds(r, all) })
}

// tellKinds tells a replica the highest kind of log entry that it may write, given entryKinds.
// The map and the records of the system shard also concern nodes without a replica.
func (rs *Replicas) tellKinds(r *replica.Replica, kinds wire.EntryKind) {
	if r.Shard() == kv.SystemShard {
		kinds = min(kinds, rs.memberKinds())
	}
	r.SetEntryKinds(kinds)
}

// entryKinds returns the highest kind of log entry that all nodes with replicas can apply.
func (rs *Replicas) entryKinds() wire.EntryKind {
	m, lowest, least := rs.rpc.Map(), replica.EntryKindMax, wire.EntryKind(0)
	if len(m.Nodes) > 0 {
		least = replica.EntryKindMap // otherwise no node could have joined or left
	}
	for node := range rs.copies {
		if node != rs.cfg.Node {
			lowest = min(lowest, max(rs.kindsOf(node), least))
		}
	}
	return lowest
}

// kindsOf returns the highest kind of log entry that a node can apply: what it has told, or else
// what the map has recorded, or else that of the founding release.
func (rs *Replicas) kindsOf(node kv.NodeID) wire.EntryKind {
	if kinds, told := rs.kinds[node]; told {
		return kinds
	}
	return cmp.Or(rs.rpc.Map().System.Kinds, rs.foundingKinds)
}

// memberKinds returns the highest kind of log entry that all members can apply.
//
// Until the map first changes, a member that has not told its version may be of the founding
// release. Afterwards it is left out: it may be switched off, or never start.
func (rs *Replicas) memberKinds() wire.EntryKind {
	m := rs.rpc.Map()
	// A founder that joins again gets the first map with the nodes listed.
	changed := len(m.Nodes) > 0 && m.Version() > 1
	lowest := replica.EntryKindMax
	for _, node := range rs.members() {
		if _, told := rs.kinds[node]; node != rs.cfg.Node && (told || !changed) {
			lowest = min(lowest, rs.kindsOf(node))
		}
	}
	return lowest
}

// members returns the nodes of the cluster.
func (rs *Replicas) members() (ids []kv.NodeID) {
	nodes := rs.rpc.Map().Nodes
	if len(nodes) == 0 {
		return rs.founders
	}
	for _, n := range nodes {
		if n.State != placement.NodeGone {
			ids = append(ids, n.ID)
		}
	}
	return ids
}
