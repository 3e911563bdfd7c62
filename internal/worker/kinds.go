package worker

import (
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/replica"
	"github.com/miruvor/miruvor/internal/wire"
)

// SetFounders sets the nodes with which the cluster began. Call it before the first pass.
func (rs *Replicas) SetFounders(nodes []kv.NodeID) {
	rs.founders = nodes
	if r, ok := rs.byShard[kv.SystemShard]; ok {
		rs.tellKinds(r, rs.entryKinds())
	}
}

// SetFoundingKinds sets the highest kind of log entry of the release that founded the cluster, if
// that is known. The cluster has no earlier release to go back to.
func (rs *Replicas) SetFoundingKinds(kinds wire.EntryKind) { rs.foundingKinds = kinds }

// tellKinds tells a replica the highest kind of log entry that it may write, given entryKinds.
// The map and the records of the system shard also concern nodes without a copy.
func (rs *Replicas) tellKinds(r *replica.Replica, kinds wire.EntryKind) {
	if r.Shard() == kv.SystemShard {
		kinds = min(kinds, rs.memberKinds())
	}
	r.SetEntryKinds(kinds)
}

// entryKinds returns the highest kind of log entry that all nodes with copies are known to apply.
func (rs *Replicas) entryKinds() wire.EntryKind {
	m, lowest, least := rs.rpc.Map(), replica.EntryKindMax, wire.EntryKind(0)
	if len(m.Nodes) > 0 {
		least = replica.EntryKindMap // otherwise no node could have joined or left
	}
	for node := range rs.copies {
		if node != rs.cfg.Node {
			lowest = min(lowest, max(m.KindsOf(node, rs.kinds), least))
		}
	}
	return lowest
}

// memberKinds returns the highest kind of log entry that all members can apply.
//
// Until the map first changes, a member that has not told its version may be of the first
// release. Afterwards it is left out: it may be switched off, or never start.
func (rs *Replicas) memberKinds() wire.EntryKind {
	m := rs.rpc.Map()
	// A founder that joins again gets the first map with the nodes listed.
	changed := len(m.Nodes) > 0 && m.Version() > 1
	lowest := replica.EntryKindMax
	for _, node := range rs.members() {
		if kinds, told := rs.kinds[node]; node != rs.cfg.Node && (told || !changed) {
			lowest = min(lowest, kinds)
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
