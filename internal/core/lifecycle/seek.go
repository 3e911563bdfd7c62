package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// seekWait is how long a new directory waits for all first answers before it acts on some.
const seekWait = time.Second

// seekCluster is the step of a directory without a role.
func (m *Machine) seekCluster(st *Status) Step {
	if !m.isOpen() && m.awaitsAnswers(seekWait) {
		return Step{}
	}
	home := m.findHome()
	switch {
	case !m.isFounderOf(home):
		return m.join(home)
	case !m.isOpen():
		return m.open()
	case home != nil:
		return m.enterAsListed(home)
	case m.state.Founding.Exists():
		return Step{} // greetings decide the role
	}
	return Step{Stop: m.found(st.WallTime)}
}

// findHome returns the best report of the cluster that the node should be in, nil if there is none.
func (m *Machine) findHome() (home *Report) {
	for r := range m.reports() {
		if m.mayBeHome(r) && (home == nil || m.isBetter(r, home)) {
			home = r
		}
	}
	return home
}

// isBetter prefers a cluster that lists the node, then the earlier one, and of that the newest map.
func (m *Machine) isBetter(r, other *Report) bool {
	if r.sameCluster(other) {
		return r.version() > other.version()
	}
	if listed := lists(r.Nodes, m.state.Self); listed != lists(other.Nodes, m.state.Self) {
		return listed
	}
	return r.Founding.Time < other.Founding.Time
}

// mayBeHome reports whether the node's settings mean a reported cluster.
func (m *Machine) mayBeHome(r *Report) bool {
	s, sameID := &m.state, r.Cluster == m.state.Cluster
	switch {
	case s.isPeer(r):
		return true
	case s.Founding.Exists() && m.isOpen(), m.isRestored() && !sameID:
		return false
	case sameID && r.Founding.Has(s.directory()):
		return true
	case slices.Contains(m.cfg.Join, r.address) && !(sameID && m.isFounderAddress(r.address)):
		return true // but a founder's address may have passed to a cluster from the same template
	case sameID && m.cfg.Token == 0 && lists(r.Nodes, s.Self):
		return true // without a token, the ID is a hash of the founders' addresses
	}
	return (m.sharesToken(r, m.cfg.Token) || !m.cfg.MayFound) && m.sharesMachines(r)
}

func (m *Machine) isFounderAddress(address string) bool {
	return slices.ContainsFunc(Listed(m.cfg.Founders), func(n placement.Node) bool {
		return n.Peer == address
	})
}

// isFounderOf reports whether the node runs under the IDs that its settings give it, in a reported
// cluster or, with nil, in a new one. Otherwise it has to ask a member for them.
func (m *Machine) isFounderOf(home *Report) bool {
	s := &m.state
	switch {
	case m.desc.Node != 0 || len(s.Map.Nodes) > 0, !m.cfg.MayFound && !m.isRestored():
		return false
	case home == nil:
		return true
	case home.Cluster != s.Cluster, s.Founding.Exists() && !s.isPeer(home):
		return false
	}
	entry := home.entry(s.Self)
	return entry != nil && entry.ID == s.Self.ID && entry.State != placement.NodeLeaving
}

// enterAsListed enters a cluster that has the node under its ID. A founder that is only late still
// founds its shards, which may lack a majority without it.
func (m *Machine) enterAsListed(home *Report) Step {
	s := &m.state
	known := cmp.Or(home.Directories[s.Self.ID], s.Self.Incarnation)
	replaces := known != s.Self.Incarnation || home.Founding.HasOther(s.directory()) ||
		m.lacksBackup() || m.shardsChanged(home)
	if !replaces {
		return Step{Stop: m.enter(home.Founding, false)}
	}
	if m.isRestored() && !home.HasLeader { // nobody could send it what it would discard
		s.Waiting = fmt.Sprintf("a leader of the cluster of %v, which was restored from the same "+
			"backup before. To begin with the backup again, stop and restore all its nodes", home)
		return Step{}
	}
	m.cfg.Logger.Warn("the cluster exists already; this node rejoins as a replacement",
		"peer", home.Node.Name, event.Repair)
	if home.version() > s.Map.Version() {
		s.Map = home.Map
	}
	return Step{Map: s.Map, Stop: m.enter(home.Founding, true)}
}

// shardsChanged reports whether the node's shards, or their nodes, differ from a new cluster's.
func (m *Machine) shardsChanged(home *Report) bool {
	nodes := func(s *placement.Shard) []kv.NodeID { return slices.Sorted(slices.Values(s.Nodes)) }
	self, first := m.state.Self.ID, m.firstMap()
	return home.Map != nil && !slices.EqualFunc(home.Map.ShardsOn(self), first.ShardsOn(self),
		func(a, b *placement.Shard) bool {
			return a.ID == b.ID && slices.Equal(nodes(a), nodes(b))
		})
}
