package replica

import (
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Members has the leader's regular work for its group: it moves replicas to the nodes
// of the map, replaces those whose node lost its directory, promotes learners that have
// caught up, and transfers the leadership to the preferred node.
type Members struct {
	noops
	*group
	// peers has the nodes' current incarnations, 0 for a founder's first directory.
	peers map[kv.NodeID]kv.Incarnation
	// peersAt is the first tick after peers last changed, 0 before that.
	peersAt    wire.Instant
	placing    placing
	change     lastChange
	reads      *reads
	snapshots  *Snapshots
	quarantine *Quarantine
	leadingTerm
	// offer waits until this follower has applied all: see postponeOffer.
	offer postponedOffer
	// now is the time of the last tick as a leader.
	now        wire.Instant
	catchUp    catchUp
	lateness   lateness
	steadiness steadiness
	absence    absence
	// unfit has the nodes that should not lead, by the findings of package health.
	unfit []kv.NodeID
}

// leadingTerm is the state of Members that begins anew with each term as the leader.
type leadingTerm struct {
	// ticks counts the ticks of this term, transfers the transfers started in it.
	ticks, transfers int
	// retryTick is the first tick at which a transfer to the preferred node may be tried again.
	retryTick    int
	lastTransfer lastTransfer
	// leavingTicks counts the ticks at which it could have handed over to leave the shard.
	leavingTicks int
	// proposedEpoch is the member epoch after the last change that was proposed.
	proposedEpoch uint64
	// wantsTransfer means that another node should lead the system shard. The worker
	// stops the oracle first, then calls TransferToPreferred.
	wantsTransfer bool
	// requested is a transfer that an operator asked for.
	requested transferRequest
	// unsaved tells how long this leader takes to save the entries that are committed.
	unsaved lag
}

func (m *Members) lead() {
	m.leadingTerm = leadingTerm{}
	m.change.behind, m.change.awaited = 0, false
}

// SetPeer sets the incarnation of another node's directory.
func (m *Members) SetPeer(node kv.NodeID, inc kv.Incarnation) {
	if m.peers == nil {
		m.peers = map[kv.NodeID]kv.Incarnation{}
	}
	if known, ok := m.peers[node]; !ok || known != inc {
		m.peers[node], m.peersAt = inc, 0
	}
}

// tick does the next step of a leader's work.
func (m *Members) tick(now wire.Instant, _ *Output) {
	if m.peersAt == 0 {
		m.peersAt = now
	}
	if m.role.leader {
		m.now = now
		m.ticks++
	}
	m.succeedRemoved(now)
	if m.watchPreferred(now); !m.role.leader || m.leaveIfStalled(now) {
		return
	}
	if m.role.serving {
		m.settleChange()
		m.prolongTransfer(now)
	}
	if !m.role.serving || !m.ChangeSaved() || m.tickRequest(now) {
		return
	}
	// An operator may wait for a move, so its steps follow each other without a pause.
	regular, epoch := m.ticks%m.cfg.Timing.ElectionTicks == 0, m.state.desc.MemberEpoch
	if !regular && (m.proposedEpoch > epoch || !m.isMoving()) {
		return
	}
	if change, desc, ok := m.nextChange(now); ok {
		m.proposeChange(change, desc)
		return
	}
	if m.leave(now); regular {
		m.transferToPreferred(now)
	}
}

// nextChange returns the next step towards the assigned replicas. Each step changes one
// replica, so no joint configuration is needed.
func (m *Members) nextChange(now wire.Instant) (*raftpb.ConfChange, placement.Descriptor, bool) {
	if m.state.desc.IsFixed() {
		return nil, placement.Descriptor{}, false
	}
	if change, next, ok := m.nextPlace(); ok {
		return change, next, true
	}
	desc, placed := &m.state.desc, m.isPlaced()
	for _, rep := range m.absentFirst(now) {
		switch {
		case rep.ID == m.id:
		case m.quarantine.mayRemove(rep),
			m.isReplaced(&rep), m.isLeaving(&rep) && (placed || rep.Learner):
			if !m.canRemove(now, rep.ID) {
				continue
			}
			return change(raftpb.ConfChangeRemoveNode, rep.ID), desc.Without(rep.ID), true
		case rep.Learner && m.isAssigned(&rep) && m.caughtUp(now, rep.ID):
			return change(raftpb.ConfChangeAddNode, rep.ID), desc.WithVoter(rep.ID), true
		}
	}
	if node := m.missingNode(); node != 0 && !m.placing.held {
		next := desc.WithLearner(node, m.peers[node])
		return change(raftpb.ConfChangeAddLearnerNode, desc.NextReplica), next, true
	}
	return nil, placement.Descriptor{}, false
}

// absentFirst returns the replicas, first those that are lost or do not respond. To remove another
// before them would leave a majority that survives fewer failures.
func (m *Members) absentFirst(now wire.Instant) []placement.Replica {
	var absent, present []placement.Replica
	for _, rep := range m.state.desc.Replicas {
		if m.isReplaced(&rep) || !m.responsive(now, rep.ID) {
			absent = append(absent, rep)
		} else {
			present = append(present, rep)
		}
	}
	return append(absent, present...)
}

// isSettled reports whether this leader has nothing to change, now or once a node is
// back: the replicas are on their assigned nodes, and the leader on the preferred one
// if possible. One that awaits its turn to add a replica is settled until then.
func (m *Members) isSettled() bool {
	d, awaits := &m.state.desc, m.HeldCopy() != 0
	if _, _, changes := m.nextPlace(); changes || m.requested.to != 0 || m.wantsTransfer ||
		m.TransferInProgress() || !m.ChangeSettled() ||
		!awaits && (d.Voters() != len(d.Nodes) || m.missingNode() != 0) {
		return false
	}
	to, ok := d.On(d.Preferred)
	if ok && to.ID != m.id && m.isFit(to) && m.mayRetry() && m.responsive(m.now, to.ID) {
		return false
	}
	if _, ok := m.relief(m.now); ok {
		return false
	}
	return !slices.ContainsFunc(d.Replicas, func(rep placement.Replica) bool {
		return rep.Learner && !m.isStandby(&rep) || m.isReplaced(&rep) ||
			m.isLeaving(&rep) && !awaits
	})
}

// isWhole reports whether all replicas are on their assigned nodes, vote, have caught up, and
// have counted their keys. After a merge, the leader goes on with the counts of the replica on its
// node, and lists would wait for those that are missing.
func (m *Members) isWhole(now wire.Instant) bool {
	if _, _, changes := m.nextChange(now); changes || m.HeldCopy() != 0 || !m.ChangeSaved() ||
		m.IsCounting() {
		return false
	}
	return !slices.ContainsFunc(m.state.desc.Replicas, func(rep placement.Replica) bool {
		return rep.Learner || m.isReplaced(&rep) ||
			rep.ID != m.id && (!m.caughtUp(now, rep.ID) || m.backlogs[rep.ID].Counting)
	})
}

func change(kind raftpb.ConfChangeType, id kv.ReplicaID) *raftpb.ConfChange {
	return &raftpb.ConfChange{Type: kind.Enum(), NodeId: new(uint64(id))}
}

func (m *Members) proposeChange(cc *raftpb.ConfChange, next placement.Descriptor) {
	cc.Context = next.Encode()
	if err := m.raft.ProposeConfChange(cc); err != nil {
		m.log.Debug("change of members not taken", "error", err)
		return
	}
	m.proposedEpoch = next.MemberEpoch
}

func unmarshalChange(data []byte, cc *raftpb.ConfChange) error {
	if err := proto.Unmarshal(data, cc); err != nil {
		return fmt.Errorf("%w: change of members: %v", kv.ErrCorrupt, err)
	}
	return nil
}

// caughtUp reports whether a replica responds, gets entries without a gap, and lacks
// few of them. Raft's RecentActive is cleared once per election timeout, perhaps just
// before each call, so it can't be used.
func (m *Members) caughtUp(now wire.Instant, id kv.ReplicaID) bool {
	if !m.responsive(now, id) || m.quarantine.has(id) {
		return false
	}
	commit := m.raft.BasicStatus().GetCommit()
	ok := false
	m.raft.WithProgress(func(other uint64, _ raft.ProgressType, pr tracker.Progress) {
		if other == uint64(id) {
			ok = pr.State == tracker.StateReplicate && pr.Match+64 >= commit
		}
	})
	return ok
}

// silent reports whether this leader has waited long enough for a replica to answer.
func (m *Members) silent(id kv.ReplicaID) bool {
	return id != m.id && m.ticks > m.electionTicks() && !m.responsive(m.now, id)
}

// match returns the last index that a replica is known to have saved.
func (m *Members) match(id kv.ReplicaID) uint64 {
	match := uint64(0)
	m.raft.WithProgress(func(other uint64, _ raft.ProgressType, pr tracker.Progress) {
		if other == uint64(id) {
			match = pr.Match
		}
	})
	return match
}

// transferToPreferred transfers the leadership to the preferred node. It waits a while after an
// election, and until that node is steady, unless other shards wait for their turns. A leader that
// is unfit transfers it to any node that is fit.
func (m *Members) transferToPreferred(now wire.Instant) {
	if to, ok := m.relief(now); ok {
		m.transferIfReady(now, to)
		return
	}
	desc := &m.state.desc
	early := m.isNewLeader() || !m.steadiness.isSteady(now)
	if desc.Preferred == m.cfg.Node || !m.mayRetry() || early && !m.role.crowded {
		m.wantsTransfer = m.wantsTransfer && desc.Preferred != m.cfg.Node // it is fit again
		return
	}
	to, ok := desc.On(desc.Preferred)
	if !ok || to.Learner || !m.isFit(to) || m.snapshots.isCopying() {
		m.wantsTransfer = false
		return
	}
	m.transferIfReady(now, to)
}

func (m *Members) isNewLeader() bool { return m.ticks < 5*m.electionTicks() }

// transferIfReady transfers the leadership to a voter that has caught up, and counted its keys.
// For a system shard it sets wantsTransfer instead, because the control plane prepares first.
func (m *Members) transferIfReady(now wire.Instant, to placement.Replica) {
	switch {
	case !m.caughtUp(now, to.ID) || m.backlogs[to.ID].Counting:
		m.wantsTransfer = false
	case m.cfg.Shard.IsSystem():
		m.wantsTransfer = true
	default:
		m.transfer(to)
	}
}

// WantsTransfer reports whether this replica leads the system shard, and another node
// should. TransferToPreferred follows.
func (m *Members) WantsTransfer() bool { return m.role.serving && m.wantsTransfer }

// TransferToPreferred starts the transfer that WantsTransfer reported.
func (m *Members) TransferToPreferred() {
	m.wantsTransfer = false
	to, ok := m.state.desc.On(m.state.desc.Preferred)
	if other, relieves := m.relief(m.now); relieves && m.requested.to == 0 {
		m.transfer(other)
	} else if ok && to.ID != m.id && (m.mayRetry() || m.requested.to == to.Node) {
		m.transfer(to)
	}
}

// TransferInProgress reports whether a leadership transfer is in progress.
func (m *Members) TransferInProgress() bool { return m.raft.BasicStatus().LeadTransferee != 0 }

// transfer starts a leadership transfer. It gives up the lease for the rest of the term
// first, because the other replica may be elected at once.
func (m *Members) transfer(to placement.Replica) {
	m.retryTick = m.ticks + retryElections*m.electionTicks()<<min(m.transfers, doublingsMax)
	m.transfers++
	m.leaderLease.disabled = true
	m.log.Info("offers leadership", "to", to.Node, "term", m.role.term)
	m.lastTransfer = lastTransfer{to: to.ID, left: prolongsMax}
	m.askRaftToTransfer(to.ID)
}

// Handover transfers the leadership to the best other voter, before this node stops.
// It reports whether there is a transfer to wait for.
func (m *Members) Handover(now wire.Instant) bool {
	if !m.role.leader || m.state.desc.Voters() == 1 {
		return false
	}
	if m.transfers > 0 && m.raft.BasicStatus().LeadTransferee != 0 {
		return true
	}
	best, ok := m.successor(now, anyReplica)
	if ok {
		m.transfer(best)
	}
	return ok
}

func anyReplica(placement.Replica) bool { return true }

// SteppedDownSince reports whether this replica has led after a time, and no longer does.
func (m *Members) SteppedDownSince(t wire.Instant) bool {
	return !m.role.leader && m.now != 0 && m.now > t
}

// nodesOf lists the nodes of replicas for the log.
func nodesOf(replicas []placement.Replica) string {
	var names []string
	for _, r := range replicas {
		name := fmt.Sprintf("node %d", uint64(r.Node))
		if r.Learner {
			name += " (learner)"
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// apply changes the shard's replicas. A change that was proposed for another set
// of replicas has no effect, on any replica.
func (m *Members) apply(b engine.Batch, e *raftpb.Entry) error {
	var cc raftpb.ConfChange
	if err := unmarshalChange(e.GetData(), &cc); err != nil {
		return err
	}
	next, err := placement.DecodeDescriptor(cc.GetContext())
	if err != nil {
		return err
	}
	if next.MemberEpoch != m.state.desc.MemberEpoch+1 ||
		next.RangeEpoch != m.state.desc.RangeEpoch || m.state.desc.IsFixed() {
		return nil
	}
	m.raft.ApplyConfChange(&cc)
	next.Split = m.state.desc.Split // which may have begun after the proposal
	next.Merges, next.Fence = m.state.desc.Merges, m.state.desc.Fence
	if next.IsRemoved(m.id) {
		if err := m.putRemoved(b); err != nil {
			return err
		}
	}
	promotes := next.Voters() > m.state.desc.Voters()
	m.state.desc = next
	m.change = lastChange{
		applied: e.GetIndex(), saved: m.change.saved, fresh: true, at: m.now,
		quorum: m.change.quorum || promotes || cc.GetType() == raftpb.ConfChangeRemoveNode,
	}
	m.reads.askAgain()
	m.log.Info("members changed", "epoch", next.MemberEpoch, "copies", nodesOf(next.Replicas),
		event.Move, event.Subject(next.MemberEpoch, e.GetIndex()))
	return putDescriptor(b, next)
}
