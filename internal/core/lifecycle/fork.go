package lifecycle

import (
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// ErrForked means that the node's cluster was founded in the place of one that still exists. The
// directory must not start again until an operator has chosen one of them.
var ErrForked = kv.Invalid("the cluster was founded twice")

// sharesMachines reports whether a reported cluster runs on the machines of this node's: the two
// nodes list each other, or one does and the founders have the same addresses. Clusters from one
// template share names, and may come to share an address, but not those of all founders.
func (m *Machine) sharesMachines(r *Report) bool {
	s := &m.state
	sender := wire.Node{Name: r.Node.Name, Peer: r.address}
	listsIt := lists(s.Nodes(), r.Node) || lists(s.Nodes(), sender)
	listsMe := lists(r.Nodes, s.Self)
	if entry := r.entry(s.Self); entry != nil && r.Cluster == s.Cluster {
		listsMe = entry.Peer == s.Self.Peer // it may have been renamed since the founding
	}
	if listsIt == listsMe {
		return listsIt
	}
	// A name is no proof to a member: a lost founder's machine may have joined a stranger.
	byName := listsMe || s.Role == wire.RoleUndecided
	return !slices.ContainsFunc(s.Nodes(), func(n placement.Node) bool {
		isFounder := s.Founding.IsInferred() || int(n.ID) <= s.Founding.Founders
		// An empty node may replace a lost one at another address.
		mayMove := n.ID == s.Self.ID && s.Role == wire.RoleUndecided && m.isVacant(r)
		return isFounder && !mayMove && !m.hasFounder(r, n, byName)
	})
}

// isVacant reports whether no other process is this node in a reported cluster.
func (m *Machine) isVacant(r *Report) bool {
	entry := r.entry(m.state.Self)
	if entry == nil || entry.Peer == "" || entry.Peer == m.state.Self.Peer {
		return true
	}
	c := m.contact(entry.Peer)
	return c != nil && c.tried &&
		(c.report == nil || !c.report.sameCluster(r) || c.report.Node.ID != entry.ID)
}

// hasFounder reports whether a reported cluster has or had a founder of this node's: at its
// address, and under its ID or, with byName, its name.
func (m *Machine) hasFounder(r *Report, founder placement.Node, byName bool) bool {
	c := m.contact(founder.Peer)
	return slices.ContainsFunc(r.Nodes, func(n placement.Node) bool {
		if n.Peer == "" { // a recovery has listed it, and directories lack the first addresses
			return n.Name == founder.Name && n.ID == founder.ID
		}
		answersThere := c != nil && c.report != nil && c.report.sameCluster(r) &&
			c.report.Node.ID == n.ID // the cluster may spell the address otherwise
		return (n.Peer == founder.Peer || answersThere) &&
			(n.ID == founder.ID || byName && n.Name == founder.Name)
	})
}

// sharesToken reports whether a reported cluster was founded with a token. The IDs may differ all
// the same, since they also depend on settings that change later.
func (m *Machine) sharesToken(r *Report, token uint64) bool {
	return r.Cluster == m.state.Cluster || r.Founding.Token == token
}

// findFork describes the evidence that this node is on the later side of a fork, "" for none.
func (m *Machine) findFork() string {
	s := &m.state
	if !s.Founding.Exists() {
		return ""
	}
	for r := range m.reports() {
		// A restore or a recovery is meant to replace the cluster before it: see checkRestore.
		replaced := s.Founding.Restored && r.Cluster != s.Cluster
		if !s.isPeer(r) && !replaced && m.isEarlier(r) && m.sharesToken(r, s.Founding.Token) &&
			m.sharesMachines(r) {
			return fmt.Sprintf("%v belongs to an earlier cluster on the same machines. To return "+
				"to that one, move this node's data directory aside and start it with --join %s",
				r, r.address)
		}
	}
	return m.fork
}

// isEarlier reports whether a reported cluster was founded before this node's.
func (m *Machine) isEarlier(r *Report) bool {
	s := &m.state
	if !r.Founding.IsInferred() {
		return r.Founding.Time < s.Founding.Time
	}
	// It has no time, so it must have met this node's predecessor.
	if entry := r.entry(s.Self); entry == nil || r.Directories[entry.ID] == 0 {
		return false
	}
	// If neither has a time, the reverse must not hold.
	return !s.Founding.IsInferred() || r.Cluster == s.Cluster &&
		!slices.ContainsFunc(s.Nodes(), func(n placement.Node) bool {
			return n.Name == r.Node.Name
		})
}

// stopAsFork stops the node, and passes the evidence on to its peers. The earlier cluster may not
// know them.
func (m *Machine) stopAsFork(evidence string) Step {
	step := Step{Stop: kv.Because(ErrForked, "a node lost its data and began the cluster anew, "+
		"so this one stops: %s", evidence)}
	if m.isOpen() {
		step.Send = m.member.Greetings()
	}
	for _, g := range step.Send {
		g.Message.Greeting.Fork = evidence
	}
	return step
}

// Receive takes a peer's greeting, and returns the answers. An error stops the node.
func (m *Machine) Receive(from kv.NodeID, g *wire.Greeting) ([]member.Greeting, error) {
	if g.Fork != "" {
		m.fork = g.Fork
		return nil, nil
	}
	defer m.readMember()
	answers, err := m.member.Receive(from, g)
	if errors.Is(err, member.ErrReplaced) {
		err = fmt.Errorf("%w. Start the node with that one. If %s is no copy, but the directory "+
			"itself that was set aside or taken back, rename it to %[2]s.aside and run "+
			"miruvor rebuild --undo %[2]s.aside. If it is an old copy, such as a snapshot, start "+
			"the node with an empty directory; if most nodes have old copies, see "+
			"miruvor recover --help first", err, m.cfg.Dir)
	}
	return answers, err
}
