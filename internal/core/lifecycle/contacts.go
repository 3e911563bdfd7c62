package lifecycle

import (
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// contact is an address that the machine asks for reports.
type contact struct {
	address string
	// asking is true from a question to its result, tried from the first result on, hasReported
	// from the first report on.
	asking, tried, hasReported bool
	// report or err is the last result, which came at answeredAt.
	report     *Report
	err        error
	answeredAt wire.Instant
	// hello is from the last handshake of an unknown node with this address, at heardAt.
	hello   *Report
	heardAt wire.Instant
	// refuted is true once a report has shown that the node there is not of this one's cluster.
	refuted bool
	// steadyFor is how long the same process has been reporting the same state.
	steadyFor time.Duration
}

const (
	// contactsMax bounds the addresses that unknown nodes can make the machine ask.
	contactsMax = 256
	// askInterval is the time between two questions. A new directory asks at each step instead,
	// for the first startTime.
	askInterval = time.Second
	startTime   = 5 * time.Second
	// helloLifetime is how long a member asks an unknown node after its last handshake.
	helloLifetime = 5 * time.Second
)

// contact returns the contact of an address, nil if there is none.
func (m *Machine) contact(address string) *contact {
	for _, c := range m.contacts {
		if c.address == address {
			return c
		}
	}
	return nil
}

func (m *Machine) addContact(address string) *contact {
	c := m.contact(address)
	if c == nil {
		c = &contact{address: address}
		m.contacts = append(m.contacts, c)
	}
	return c
}

// addresses returns whom the machine asks, besides unknown nodes that have connected.
func (m *Machine) addresses(st *Status) (list []string) {
	s := &m.state
	seeks := s.Role == wire.RoleUndecided
	searches := seeks || m.isOpen() && !st.HasLeader && m.since(m.opened) > askInterval
	if searches || m.isAlone() {
		list = append(list, m.cfg.Join...)
	}
	var nodes []placement.Node
	if searches {
		nodes = Listed(m.cfg.Founders)
	}
	if seeks {
		nodes = append(nodes, s.Map.Nodes...)
	}
	if m.suspended {
		nodes = m.survivors()
	}
	for r := range m.reports() {
		// Who answers where another cluster lists this node's name? It may be this process.
		if entry := r.entry(s.Self); entry != nil && !s.isPeer(r) {
			list = append(list, entry.Peer)
		}
	}
	for _, node := range nodes {
		if node.Name != s.Self.Name && node.State != placement.NodeGone {
			list = append(list, node.Peer)
		}
	}
	for _, r := range st.Refusals {
		list = append(list, r.By.Peer)
	}
	return slices.DeleteFunc(list, func(address string) bool {
		return address == s.Self.Peer || address == ""
	})
}

// updateContacts adds and drops contacts, and returns the addresses that are due for a question.
func (m *Machine) updateContacts(st *Status) (due []string) {
	seeks, wanted := m.state.Role == wire.RoleUndecided, m.addresses(st)
	m.contacts = slices.DeleteFunc(m.contacts, func(c *contact) bool {
		heard := c.hello != nil && (seeks || m.since(c.heardAt) < helloLifetime)
		return !heard && !c.asking && !slices.Contains(wanted, c.address)
	})
	for _, address := range wanted {
		m.addContact(address)
	}
	interval := askInterval
	if seeks && m.since(m.began) < startTime {
		interval = StepInterval / 2
	}
	for _, c := range m.contacts {
		// A handshake shows that the last result is out of date, unless that had a founding.
		outdated := c.hello != nil && c.heardAt > c.answeredAt &&
			(c.report == nil || !c.report.Founding.Exists())
		if !c.asking && (!c.tried || outdated || m.since(c.answeredAt) >= interval) {
			c.asking, due = true, append(due, c.address)
		}
	}
	return due
}

// awaitsAnswers reports whether an address has yet to answer or fail, at most for a time.
func (m *Machine) awaitsAnswers(most time.Duration) bool {
	return m.since(m.began) < most &&
		slices.ContainsFunc(m.contacts, func(c *contact) bool { return !c.tried })
}

// Answered takes the result of a question: a report or an error.
func (m *Machine) Answered(now wire.Instant, address string, r *Report, err error) {
	c := m.addContact(address)
	if r != nil && r.Node == m.state.Self {
		r, m.aliases[address] = nil, true
	}
	if r != nil {
		m.complete(r, address)
		c.refuted = !r.Founding.Exists() || !m.mayBeHome(r)
	}
	c.steadyFor += time.Duration(now - c.answeredAt)
	if last := c.report; r == nil || last == nil || last.Node != r.Node ||
		last.Founding.ID() != r.Founding.ID() || last.HasLeader != r.HasLeader {
		c.steadyFor = 0
	}
	c.asking, c.tried, c.report, c.err, c.answeredAt = false, true, r, err, now
	c.hasReported = c.hasReported || r != nil
	m.resolveAliases()
}

// resolveAliases replaces other spellings of this node's address in all reports.
func (m *Machine) resolveAliases() {
	for r := range m.reports() {
		if entry := r.entry(m.state.Self); entry != nil && m.aliases[entry.Peer] {
			entry.Peer = m.state.Self.Peer
		}
	}
}

// Heard takes the hello of each handshake, whether the sender is admitted or not. An error is one
// of the engine.
func (m *Machine) Heard(now wire.Instant, h *wire.Hello) error {
	r, err := DecodeReport(h, nil)
	if err != nil || h.Node.Peer == m.state.Self.Peer {
		return nil // Admit refuses it
	}
	s := &m.state
	isPeer := s.sharesFounding(r.Cluster, r.Founding)
	isKnown := isPeer && s.Knows(h.Node.ID)
	if !isKnown && (len(m.contacts) < contactsMax || m.contact(h.Node.Peer) != nil) {
		m.complete(r, h.Node.Peer)
		c := m.addContact(h.Node.Peer)
		c.refuted = c.refuted && c.hello != nil && c.hello.Node == r.Node
		c.hello, c.heardAt = r, now
	}
	if !isPeer {
		return nil
	}
	return m.enter(r.Founding, false)
}

// complete adds to a report what its sender has left out. A hello lists no nodes. They are taken
// to be the founders, but for the sender.
func (m *Machine) complete(r *Report, address string) {
	r.address = address
	if len(r.Nodes) > 0 {
		return
	}
	founders := slices.DeleteFunc(slices.Clone(m.cfg.Founders), func(n wire.Node) bool {
		return n.Name == r.Node.Name
	})
	r.Nodes = Listed(append(founders, r.Node))
}

// reports returns the last reports of nodes that belong to a cluster.
func (m *Machine) reports() iter.Seq[*Report] {
	return func(yield func(*Report) bool) {
		for _, c := range m.contacts {
			r := c.report
			// A hello is enough if it has counted this directory as a founder.
			if r == nil && c.tried && c.hello != nil && c.hello.Founding.Has(m.state.directory()) {
				r = c.hello
			}
			if r != nil && r.Founding.Exists() && !yield(r) {
				return
			}
		}
	}
}

// ErrOldRelease is the result of a question to a node whose release is too old to be a peer.
var ErrOldRelease = kv.Invalid("it runs too old a release")

// findOldRelease returns the error of a contact with such a release, or nil. That node may have the
// only data of the cluster, so none is founded beside it.
func (m *Machine) findOldRelease() error {
	for _, c := range m.contacts {
		if errors.Is(c.err, ErrOldRelease) {
			return c.err
		}
	}
	return nil
}
