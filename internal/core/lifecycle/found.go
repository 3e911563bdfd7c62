package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// FoundingPause is how long founders listen for the members of an earlier cluster, if there may
	// be any. Members dial a lost peer about once a second.
	FoundingPause = 2 * time.Second
	// quorumPause is how long a bare quorum waits for the other founders, which may have data.
	quorumPause = 5 * time.Second
	// reportLifetime is how long a founder's report shows that it is empty.
	reportLifetime = 2 * askInterval
)

// founders is what the addresses of the other founders answer.
type founders struct {
	// empty has the directories that belong to no cluster, this node's too, and nodes the others.
	empty map[kv.NodeID]kv.Incarnation
	nodes []wire.Node
	// hasBackup is true if one of the others is restored.
	hasBackup bool
	// missing names the rest. At foreign of their addresses, another cluster keeps answering.
	missing []string
	foreign int
	// problem says why one of them does not count.
	problem string
}

func (m *Machine) countFounders() founders {
	s := &m.state
	f := founders{empty: map[kv.NodeID]kv.Incarnation{s.Self.ID: s.Self.Incarnation}}
	for _, node := range s.Others() {
		c := m.addContact(node.Peer)
		if r := c.report; r != nil && !r.Founding.Exists() && !m.isForeign(r) &&
			m.since(c.answeredAt) < reportLifetime {
			f.empty[node.ID], f.hasBackup = r.Node.Incarnation, f.hasBackup || r.Origin != ""
			f.nodes = append(f.nodes, r.Node)
			continue
		}
		f.missing = append(f.missing, node.Name)
		if c.report != nil && m.isForeign(c.report) {
			f.problem = fmt.Sprintf("%s at %s: %s", node.Name, node.Peer, m.contrast(c.report))
			if c.steadyFor > refusalGrace {
				f.foreign++
			}
		} else if c.err != nil {
			f.problem = cmp.Or(f.problem, fmt.Sprintf("%s at %s: %v", node.Name, node.Peer, c.err))
		}
	}
	return f
}

// isForeign reports whether a report is from neither the node's cluster nor a fellow founder.
func (m *Machine) isForeign(r *Report) bool {
	if r.Founding.Exists() {
		return !m.mayBeHome(r)
	}
	return r.Cluster != m.state.Cluster ||
		!slices.ContainsFunc(m.state.Nodes(), func(n placement.Node) bool {
			return n.ID == r.Node.ID && n.Peer == r.address
		})
}

// found founds a cluster once that is safe, and until then sets State.Waiting.
func (m *Machine) found(wallTime int64) error {
	s, f, size := &m.state, m.countFounders(), len(m.cfg.Founders)
	s.Empty = f.nodes
	isEmpty := func(id kv.NodeID) bool { return f.empty[id] != 0 }
	switch caller := m.findCaller(); {
	case caller != nil:
		s.Waiting = fmt.Sprintf("an answer of %v, whose cluster has this node", caller)
	case 2*f.foreign >= size && !m.isRestored() && !m.cfg.ByQuorum:
		return refusedAsNew(f.problem)
	case m.lacksBackup() && len(f.missing) == 0 && !f.hasBackup &&
		m.since(m.opened) >= FoundingPause:
		return ErrNotRestored
	case 2*len(f.empty) <= size || !m.areEnough(isEmpty) || m.hidesEtcdData(),
		m.findOldRelease() != nil:
		s.Waiting = WaitingFor(f.missing, f.problem)
	case m.lacksBackup() || len(m.groups()) == 0:
		s.Waiting = "the other nodes to found the cluster"
	case m.mayHearOfCluster():
		s.Waiting = "the nodes of an earlier cluster to connect, if there is one"
	default:
		return m.enter(member.Founding{
			Time: wallTime, Founders: size, Token: m.cfg.Token, Restored: m.isRestored(),
		}.With(f.empty), false)
	}
	return nil
}

// areEnough reports whether the empty founders can found this node's shards.
func (m *Machine) areEnough(isEmpty func(kv.NodeID) bool) bool {
	self, groups := m.state.Self.ID, m.groups()
	return member.HasWitnesses(self, groups, isEmpty) || m.cfg.ByQuorum &&
		m.since(m.opened) >= quorumPause && member.HasQuorums(self, groups, isEmpty)
}

// findCaller returns the hello of a node that may be of this one's cluster, and has not reported
// otherwise since (invariant 2). It returns nil if there is none.
func (m *Machine) findCaller() *Report {
	for _, c := range m.contacts {
		if c.hello != nil && m.mayBeHome(c.hello) && !c.refuted {
			return c.hello
		}
	}
	return nil
}

// mayHearOfCluster reports whether the node should wait longer for signs of an earlier cluster.
func (m *Machine) mayHearOfCluster() bool {
	pauses := m.since(m.opened) < FoundingPause
	return pauses && m.cfg.Reachable || slices.ContainsFunc(m.contacts, func(c *contact) bool {
		return !c.tried || pauses && c.err != nil
	})
}

// WaitingFor says that a new directory waits for some nodes. problem may be "".
func WaitingFor(names []string, problem string) string {
	text := strings.Join(names, ", ") +
		" to start (a node with a new data directory must reach them once)"
	if problem != "" {
		text += "; " + problem
	}
	return text
}

// contrast says how a reported cluster differs from that of the node's settings.
func (m *Machine) contrast(r *Report) string {
	cluster := func(id kv.ClusterID, origin string) string {
		if origin != "" {
			return fmt.Sprintf("cluster %v (%s)", id, origin)
		}
		return "cluster " + id.String()
	}
	if r.Cluster == m.state.Cluster {
		return fmt.Sprintf("%s answers there, of a cluster whose members are %s", r.Node.Name,
			ListMembers(r.Nodes))
	}
	return fmt.Sprintf("%s belongs to %s, %s to %s, whose members are %s", m.state.Self.Name,
		cluster(m.state.Cluster, m.desc.Origin), r.Node.Name, cluster(r.Cluster, r.Origin),
		ListMembers(r.Nodes))
}

// ListMembers returns "n1=host:port, n2=host:port", with eight members at most.
func ListMembers(nodes []placement.Node) string {
	const most = 8
	var entries []string
	for _, node := range nodes {
		if node.State != placement.NodeGone {
			entries = append(entries, node.Name+"="+node.Peer)
		}
	}
	if len(entries) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(entries[:most], ", "), len(entries)-most)
	}
	return strings.Join(entries, ", ")
}
