package replica

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"go.etcd.io/raft/v3/raftpb"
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
	m.offer = postponedOffer{offer, now + wire.Instant(m.cfg.Timing.Lease)}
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
