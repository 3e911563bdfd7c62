package replica

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/wire"
	"go.etcd.io/raft/v3/raftpb"
)

// placing has the shard's nodes in the cluster's map.
type placing struct {
	nodes   []kv.NodeID
	version uint64
}

// SetNodes sets the nodes on which the shard should be, by a version of the map.
func (m *Members) SetNodes(nodes []kv.NodeID, version uint64) {
	if version > m.placing.version {
		m.placing = placing{nodes, version}
	}
}

// nextPlace returns the change that copies the nodes of the map into the descriptor.
func (m *Members) nextPlace() (*raftpb.ConfChange, placement.Descriptor, bool) {
	desc, p := &m.state.desc, &m.placing
	if p.version <= desc.MapVersion || len(p.nodes) == 0 || slices.Equal(p.nodes, desc.Nodes) {
		return nil, placement.Descriptor{}, false
	}
	// To Raft it is a change without effect: a voter becomes a voter.
	next := desc.WithNodes(p.nodes, p.version)
	return change(raftpb.ConfChangeAddNode, m.id), next, true
}

// isLeaving reports whether a replica's node should no longer have one.
func (m *Members) isLeaving(rep *placement.Replica) bool {
	return !slices.Contains(m.state.desc.Nodes, rep.Node)
}

// isPlaced reports whether all assigned nodes have a voter. Before that, no other
// replica may be removed.
func (m *Members) isPlaced() bool {
	for _, node := range m.state.desc.Nodes {
		rep, ok := m.state.desc.On(node)
		if !ok || rep.Learner || m.isReplaced(&rep) {
			return false
		}
	}
	return true
}

// LacksCopy reports whether this replica leads, and has yet to get a voter on an assigned node.
func (m *Members) LacksCopy() bool {
	_, _, changes := m.nextPlace()
	return m.role.leader && (changes || !m.isPlaced())
}

// isOutgoing reports whether this replica is removed, or is about to be. It then gets no more
// entries, perhaps not even the commit of its removal.
func (m *Members) isOutgoing() bool {
	return !slices.Contains(m.state.desc.Nodes, m.cfg.Node) && m.isPlaced()
}

// lastChange is the last change of members that was applied here.
type lastChange struct {
	applied, saved uint64
	// fresh tells that no save of its commit has begun.
	fresh bool
	// removal tells that it removed a replica. behind is the index of an entry that
	// this leader proposed after applying the removal, 0 if there is none. awaited
	// tells that the next appended entry is that one.
	removal bool
	behind  uint64
	awaited bool
}

// takeChange returns the index of a change whose commit must be saved, once.
func (m *Members) takeChange() uint64 {
	if !m.change.fresh {
		return 0
	}
	m.change.fresh = false
	return m.change.applied
}

// settleChange proposes an entry after a removal. A replica that saves it also saves
// that the removal is committed.
func (m *Members) settleChange() {
	if c := &m.change; c.removal && c.behind == 0 && !c.awaited {
		c.awaited = m.proposeEntry(nil)
	}
}

// appended is called with each entry that Raft appends to the log.
func (m *Members) appended(e *raftpb.Entry) {
	if m.change.awaited {
		m.change.behind, m.change.awaited = e.GetIndex(), false
	}
}

// ChangeSettled reports whether this leader knows that a majority has durably saved the
// last change of members. Until then, removed replicas must stay: without them and one
// more voter, the old configuration might have no majority.
func (m *Members) ChangeSettled() bool {
	c := &m.change
	return m.role.serving && m.ChangeSaved() &&
		(!c.removal || c.behind != 0 && c.behind <= m.state.applied.Index)
}

// ChangeSaved reports whether the last change of members survives a crash of this node.
// Until then, no other change begins.
func (m *Members) ChangeSaved() bool { return m.change.saved >= m.change.applied }

// leaveTimeout is how long a leader tries to transfer its leadership before it may choose
// another node.
const leaveTimeout = wire.Instant(5 * time.Second)

// leave transfers the leadership if this node should no longer have a replica: the next
// leader removes it.
func (m *Members) leave(now wire.Instant) {
	if _, listed := m.state.desc.Replica(m.id); !listed || m.requested.to != 0 || !m.isOutgoing() {
		return
	}
	if to, ok := m.successor(now, m.stays); ok {
		m.requested = transferRequest{to.Node, now + leaveTimeout}
	}
}

func (m *Members) stays(rep placement.Replica) bool { return !m.isLeaving(&rep) }
