package replica

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// transferRequest is a leadership transfer that an operator requested: to a node, 0 for
// none, to be started before until.
type transferRequest struct {
	to    kv.NodeID
	until wire.Instant
}

// RequestTransfer makes a node the shard's preferred leader and transfers the
// leadership to it, in the background. It gives up at until, or when the term ends. It
// returns kv.ErrNotLeader, and kv.ErrBadTransferee if the node has no vote.
func (m *Members) RequestTransfer(to kv.NodeID, until wire.Instant) error {
	if !m.role.leader { // one that was just elected starts once it serves
		return fmt.Errorf("%w: of shard %v", kv.ErrNotLeader, m.cfg.Shard)
	}
	if rep, ok := m.state.desc.On(to); !ok || rep.Learner {
		return fmt.Errorf("%w: node %d does not vote in shard %v", kv.ErrBadTransferee,
			uint64(to), m.cfg.Shard)
	}
	if to != m.cfg.Node {
		m.requested = transferRequest{to, until}
	}
	return nil
}

// tickRequest does the next step of a requested transfer, and reports whether
// there is one. It is called at every tick of a leader.
func (m *Members) tickRequest(now wire.Instant) bool {
	d, w := &m.state.desc, &m.requested
	if w.to == 0 {
		return false
	}
	to, ok := d.On(w.to)
	switch {
	case !ok || to.Learner || now > w.until:
		*w = transferRequest{}
		m.wantsTransfer = false
	case !m.caughtUp(now, to.ID):
		// The node may be down. This leader goes on meanwhile.
	case d.Preferred != w.to:
		// To Raft it is a change without effect: a voter becomes a voter.
		m.proposeChange(change(raftpb.ConfChangeAddNode, to.ID), d.WithPreferred(w.to))
	case !m.TransferInProgress():
		m.transferIfReady(now, to)
	}
	return true
}

// postponeOffer keeps the leader's offer of the leadership while committed entries are not
// applied here, and reports whether it did. Raft would ignore it if one of them changes the
// members, and the leader takes no writes until it gives up.
func (m *Members) postponeOffer(now wire.Instant, offer *raftpb.Message) bool {
	if m.hasAppliedAll() {
		return false
	}
	m.offer = postponedOffer{offer, now + wire.Instant(timing.LeaseOf(m.electionTimeout()))}
	return true
}

// postponedOffer is the leader's message that this follower should campaign. The leader gives
// up soon after until, and then must not be deposed.
type postponedOffer struct {
	message *raftpb.Message
	until   wire.Instant
}

func (m *Members) hasAppliedAll() bool {
	st := m.raft.BasicStatus()
	return st.Applied >= st.GetCommit()
}

// takeOffer campaigns if an offer was postponed. Raft ignores it in a later term.
func (m *Members) takeOffer(now wire.Instant) {
	offer := m.offer
	if offer.message == nil || !m.hasAppliedAll() {
		return
	}
	if m.offer = (postponedOffer{}); now > offer.until {
		return
	}
	if err := m.raft.Step(offer.message); err != nil {
		m.log.Debug("offer of the leadership not taken", "error", err)
	}
}

// fartherBy is the difference of round trips from which on one node counts as farther away than
// another. Nodes in one region differ by less.
const fartherBy = wire.Instant(20 * time.Millisecond)

// successor returns the best leader among some of the other voters that have caught up.
func (m *Members) successor(
	now wire.Instant, among func(placement.Replica) bool,
) (best placement.Replica, ok bool) {
	for _, rep := range m.state.desc.Replicas {
		if rep.ID == m.id || rep.Learner || !among(rep) || !m.caughtUp(now, rep.ID) {
			continue
		}
		if !ok || m.leadsNoWorse(rep, best) {
			best, ok = rep, true
		}
	}
	return best, ok
}

// SetUnfit sets the nodes that should not lead. The slice must not change afterwards.
func (m *Members) SetUnfit(nodes []kv.NodeID) { m.unfit = nodes }

func (m *Members) isFit(rep placement.Replica) bool { return !slices.Contains(m.unfit, rep.Node) }

// lastTransfer is a transfer to a replica. It may be prolonged left times.
type lastTransfer struct {
	to   kv.ReplicaID
	left int
}

const prolongsMax = 4

// prolongTransfer goes on with a transfer that Raft has given up, while the log has not reached a
// majority. On a saturated link that takes longer than an election timeout, and new writes would
// wait for it anyway.
func (m *Members) prolongTransfer(now wire.Instant) {
	t := &m.lastTransfer
	if t.left == 0 || m.cfg.Shard.IsSystem() || m.TransferInProgress() {
		return
	}
	if m.raft.BasicStatus().GetCommit() >= m.lastIndex() || !m.responsive(now, t.to) {
		t.left = 0
		return
	}
	t.left--
	m.askRaftToTransfer(t.to)
}

// askRaftToTransfer does nothing if Raft has stepped down, which role shows only after the next
// Ready. As a follower, Raft would forward the request, and no node accepts that message.
func (m *Members) askRaftToTransfer(to kv.ReplicaID) {
	if status := m.raft.BasicStatus(); status.Lead == status.ID {
		m.raft.TransferLeader(uint64(to))
	}
}

// retryElections is the pause after a transfer that has failed, in election timeouts. Writes wait
// during each try, so the pause doubles.
const retryElections = 10

func (m *Members) mayRetry() bool { return m.ticks >= m.retryTick }

// reliefsMax bounds the transfers that an unfit leader tries in a term. Writes wait during each.
const reliefsMax = 3

// relief returns the successor of this leader, if it is unfit and another voter is fit.
func (m *Members) relief(now wire.Instant) (to placement.Replica, ok bool) {
	if !slices.Contains(m.unfit, m.cfg.Node) || m.transfers >= reliefsMax ||
		m.TransferInProgress() {
		return to, false
	}
	to, ok = m.successor(now, m.stays)
	return to, ok && m.isFit(to)
}

// leadsNoWorse compares two successors. The better one is fit, else it has counted its keys, else
// it has the longer log, else it is nearer. One with a shorter log may have a disk that hangs.
func (m *Members) leadsNoWorse(one, other placement.Replica) bool {
	if m.isFit(one) != m.isFit(other) {
		return m.isFit(one)
	}
	a, b := one.ID, other.ID
	if m.backlogs[a].Counting != m.backlogs[b].Counting {
		return m.backlogs[b].Counting
	}
	if m.match(a) != m.match(b) {
		return m.match(a) > m.match(b)
	}
	return m.leaderLease.roundTrips[a] < m.leaderLease.roundTrips[b]+fartherBy
}

// stalledAfter is how long a replica may take to save what a majority has saved. After that its
// disk counts as failing.
const stalledAfter = timing.Commit

// leaveIfStalled transfers the leadership if this leader's disk hangs, and those of a majority
// work. It still sends heartbeats, so no follower would campaign, but it can't apply or answer
// anything. It reports whether that is so.
//
// It does not wait for the oracle to stop, which takes a write. The next one leaves a gap, as after
// a crash.
func (m *Members) leaveIfStalled(now wire.Instant) bool {
	commit := m.raft.BasicStatus().GetCommit()
	if m.unsaved.measure(now, commit, m.lastIndex()) < m.timeout(stalledAfter) {
		return false
	}
	// It applies nothing, so it does not learn that a leaving replica is removed.
	to, ok := m.successor(now, m.stays)
	if !ok {
		to, ok = m.successor(now, anyReplica)
	}
	if ok && !m.TransferInProgress() {
		m.log.Warn("gives up the leadership, because its disk is slower than those of the others")
		m.transfer(to)
	}
	return true
}

// steadyAfter is how long a node that has failed twice must work before it gets its leadership
// back. Each further failure of a leader would cost all clients an election.
const steadyAfter = wire.Instant(20 * time.Second)

// From its third failure as the leader on, that time doubles each time, up to doublingsMax times.
// After forgivenAfter without any failure, the count starts again.
const (
	doublingsMax  = 4
	forgivenAfter = 2 * steadyAfter << doublingsMax
)

// steadiness reports whether the preferred node of a shard keeps failing.
type steadiness struct {
	node kv.NodeID
	// led means that it is the last leader that this replica has heard.
	led bool
	// unsaved tells how long it takes to save the entries of this leader.
	unsaved lag
	// missing means that a failure goes on. missedAt is the last time that it was so, 0 for never.
	missing  bool
	missedAt wire.Instant
	// again means that its last failure came soon after another.
	again bool
	// falls counts its failures as the leader.
	falls int
}

// watchPreferred notes whether the preferred node fails, as this replica's leader or follower.
func (m *Members) watchPreferred(now wire.Instant) {
	s := &m.steadiness
	preferred, ok := m.state.desc.On(m.state.desc.Preferred)
	if s.node != preferred.Node {
		*s = steadiness{node: preferred.Node}
	}
	hadLed := s.led
	if m.role.lead != 0 && m.HearsLeader(now) {
		s.led = m.role.lead == preferred.ID
	}
	switch {
	case !ok || preferred.ID == m.id || preferred.Learner:
	case hadLed && !s.led: // also if it has handed over
		s.note(now, true)
		s.falls++
	case !m.role.leader:
		s.unsaved = lag{}
		s.note(now, false)
	case m.silent(preferred.ID):
		s.note(now, true)
	case m.responsive(now, preferred.ID):
		commit := m.raft.BasicStatus().GetCommit()
		stalled := s.unsaved.measure(now, commit, m.match(preferred.ID)) >= m.timeout(stalledAfter)
		// A node that has handed over may yet stop, and one that is back has yet to catch up. That
		// is all one failure.
		goesOn := s.missing && (m.isNewLeader() || !m.caughtUp(now, preferred.ID))
		s.note(now, stalled || goesOn)
	}
}

func (s *steadiness) note(now wire.Instant, missing bool) {
	if missing && !s.missing {
		s.again = s.missedAt != 0 && now-s.missedAt < steadyAfter
		if now-s.missedAt >= forgivenAfter {
			s.falls = 0
		}
	}
	if missing || s.missing {
		s.missedAt = now
	}
	s.missing = missing
}

func (s *steadiness) isSteady(now wire.Instant) bool {
	var wait wire.Instant
	if doublings := max(s.falls-2, 0); s.again || doublings > 0 {
		wait = steadyAfter << min(doublings, doublingsMax)
	}
	return !s.missing && now-s.missedAt >= wait
}
