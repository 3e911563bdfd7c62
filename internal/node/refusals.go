package node

import (
	"fmt"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/transport"
)

const (
	// refusalGrace is how long peers may refuse this node before it stops. Peers that
	// refuse it because the former process of this name has just died accept it sooner.
	refusalGrace = 4 * time.Second
	// lateRefusalGrace is the same for a node that peers have accepted since it started:
	// after a change of members, the map of the others may be older than this node's. If
	// they refuse it for longer, they removed it while it could not hear of that.
	lateRefusalGrace = 30 * time.Second
)

// refusals lists the peers that refuse this node, with their reasons.
func refusals(peers []transport.PeerStatus) []string {
	var list []string
	for _, p := range peers {
		if !p.RefusedAt.IsZero() {
			list = append(list, fmt.Sprintf("%s at %s: %s", p.Node.Name, p.Node.Peer, p.Problem))
		}
	}
	return list
}

// checkCopies returns an error if a peer keeps refusing this process because another one runs
// with the same directory. One peer is enough, or each process might find a majority of its own. A
// process that the peer has never accepted is probably the copy, and stops first.
func (m *membership) checkCopies(now time.Time) error {
	for _, p := range m.transport.Peers() {
		grace := refusalGrace
		if p.Counters.Connects > 0 {
			grace = lateRefusalGrace
		}
		if p.RefusedAsCopy && now.Sub(p.RefusedAt) > grace {
			return kv.Invalid("%s runs twice: %s is connected to another process with the same "+
				"data directory, or a copy of it, as on a cloned machine. To add a node, start it "+
				"with its own name, an empty directory and --join. To move %[1]s, stop it first, "+
				"and then move its directory", m.cfg.Name, p.Node.Name)
		}
	}
	return nil
}

// checkRefusals returns an error if the node can't take part in its cluster: so many
// peers refuse it that the others are no majority. The node then stops.
func (m *membership) checkRefusals(now time.Time) error {
	met := len(m.state().peers) > 0
	self := m.shards.Map().Node(m.self.ID)
	leaving := self != nil && self.State == placement.NodeLeaving
	if met && !leaving && m.Standing().Leader != 0 {
		return nil // those that refuse it are strangers at the addresses of lost nodes
	}
	grace := refusalGrace
	if met && !leaving {
		grace = lateRefusalGrace
	}
	members, refused := len(m.nodes()), 0
	for _, p := range m.transport.Peers() {
		if !p.RefusedAt.IsZero() && now.Sub(p.RefusedAt) > grace {
			refused++
		}
	}
	if refused == 0 || members-refused >= members/2+1 {
		return nil
	}
	if met || leaving { // as a member. Only ErrRemoved tells for sure that it has left.
		return kv.Invalid("the other nodes refuse this one, so it has probably left the cluster. "+
			"%s", refusals(m.transport.Peers())[0])
	}
	return kv.Invalid("the other nodes refuse this one. %s. To add a node to a cluster, start it "+
		"with --join and the peer address of a member, in an empty data directory: this start has "+
		"written to it. If this node is a member, start it with the name, initial-cluster, "+
		"initial-cluster-token, initial-shards, split-at and replicas that the cluster was "+
		"created with", refusals(m.transport.Peers())[0])
}

// listFounders returns the members by the node's settings, or "" if these don't count any more.
func (r *resources) listFounders() string {
	if len(r.shards.Map().Nodes) > 0 {
		return ""
	}
	return r.cfg.Cluster.listMembers()
}

// listMembers returns "n1=host:port, n2=host:port", with eight members at most.
func (cl Cluster) listMembers() string {
	const most = 8
	var names []string
	nodes := cl.nodes()
	for _, node := range nodes[:min(len(nodes), most)] {
		names = append(names, node.Name+"="+node.Peer)
	}
	text := strings.Join(names, ", ")
	if more := len(nodes) - len(names); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
