package replica

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// placing has the shard's nodes in the cluster's map.
type placing struct {
	// standbys are the nodes that should have a replica that never votes. No descriptor has them,
	// so a leader with an old map may add or remove such a replica, but never promotes it.
	nodes, standbys []kv.NodeID
	version         uint64
	// held means that no replica may be added: see HoldCopies.
	held bool
}

// SetNodes sets the nodes on which the shard should be, by a version of the map.
func (m *Members) SetNodes(nodes, standbys []kv.NodeID, version uint64) {
	if p := &m.placing; version > p.version {
		p.nodes, p.standbys, p.version = nodes, standbys, version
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
	return !m.isAssigned(rep) && !m.isStandby(rep)
}

// isAssigned reports whether a replica's node should have a voter.
func (m *Members) isAssigned(rep *placement.Replica) bool {
	return slices.Contains(m.state.desc.Nodes, rep.Node)
}

// isStandby reports whether a replica should stay a learner.
func (m *Members) isStandby(rep *placement.Replica) bool {
	return rep.Learner && slices.Contains(m.placing.standbys, rep.Node) && !m.isAssigned(rep)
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

// HoldCopies keeps this replica from adding replicas when it leads, or lets it add them now.
func (m *Members) HoldCopies(held bool) { m.placing.held = held }

// HeldCopy returns the node on which this leader would add a replica if it were not held, else 0.
func (m *Members) HeldCopy() kv.NodeID {
	if !m.role.serving || !m.placing.held {
		return 0
	}
	return m.missingNode()
}

// LacksCopy reports whether this replica leads, and a node has yet to get its replica or the data.
func (m *Members) LacksCopy(node kv.NodeID) bool {
	rep, ok := m.state.desc.On(node)
	return m.role.leader && (!ok || rep.Learner && m.match(rep.ID) == 0)
}

// missingNode returns an assigned node on which a replica can be added, 0 if there is none.
func (m *Members) missingNode() kv.NodeID {
	desc := &m.state.desc
	for _, node := range append(slices.Clip(desc.Nodes), m.placing.standbys...) {
		if _, ok := desc.On(node); !ok && node != m.cfg.Node && !desc.IsFixed() {
			if _, known := m.peers[node]; known {
				return node
			}
		}
	}
	return 0
}

// isMoving reports whether the replicas are not yet as the map wants them.
func (m *Members) isMoving() bool {
	_, _, changes := m.nextPlace()
	return changes || m.missingNode() != 0 ||
		slices.ContainsFunc(m.state.desc.Replicas, func(rep placement.Replica) bool {
			return m.isLeaving(&rep) || rep.Learner && m.isAssigned(&rep)
		})
}

// IsOutgoing reports whether this replica is removed, or is about to be. It then gets no more
// entries, perhaps not even the commit of its removal.
func (m *Members) IsOutgoing() bool {
	if slices.Contains(m.state.desc.Nodes, m.cfg.Node) {
		return false
	}
	self, listed := m.state.desc.Replica(m.id)
	return !listed || !m.isStandby(&self) && (self.Learner || m.isPlaced())
}

// LeaderToAsk is Leader, but 0 on an outgoing follower: it may never hear of the next one.
func (m *Members) LeaderToAsk() kv.NodeID {
	if !m.role.leader && m.IsOutgoing() {
		return 0
	}
	return m.Leader()
}

// lastChange is the last change of members that was applied here.
type lastChange struct {
	applied, saved uint64
	// at is the time of the leader's last tick before it.
	at wire.Instant
	// fresh means that no save of its commit has begun.
	fresh bool
	// quorum means that it removed or promoted a replica. behind is the index of an entry that
	// this leader proposed after applying the change, 0 if there is none. awaited
	// means that the next appended entry is that one.
	quorum  bool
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

// settleChange proposes an entry after a removal or a promotion. A replica that saves it also
// saves that the change is committed.
func (m *Members) settleChange() {
	if c := &m.change; c.quorum && c.behind == 0 && !c.awaited {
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
		(!c.quorum || c.behind != 0 && c.behind <= m.state.applied.Index)
}

// ChangeSaved reports whether the last change of members survives a crash of this node.
// Until then, no other change begins.
func (m *Members) ChangeSaved() bool { return m.change.saved >= m.change.applied }

// leaveTimeout is how long a leader tries to transfer its leadership before it may choose
// another node.
const leaveTimeout = 5 * timing.Commit

// leave transfers the leadership if this node should no longer have a replica: the next
// leader removes it.
func (m *Members) leave(now wire.Instant) {
	if _, listed := m.state.desc.Replica(m.id); !listed || m.requested.to != 0 || !m.IsOutgoing() {
		return
	}
	to, ok := m.successor(now, m.stays)
	if !ok {
		return
	}
	// The successor becomes the preferred leader, so the one that the map has chosen gets a moment
	// to catch up.
	chosen, ok := m.state.desc.On(m.state.desc.Preferred)
	if m.leavingTicks++; ok && m.stays(chosen) && m.caughtUp(now, chosen.ID) {
		if m.leadsNoWorse(chosen, to) {
			to = chosen
		} else if m.leavingTicks < m.electionTicks() {
			return
		}
	}
	m.requested = transferRequest{to.Node, now + m.timeout(leaveTimeout)}
}

func (m *Members) stays(rep placement.Replica) bool { return !m.isLeaving(&rep) }
