package node

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/transport"
	"github.com/miruvor/miruvor/internal/wire"
)

// runningPeers has the peers that are running, as far as this node knows.
type runningPeers struct {
	mu    sync.Mutex
	heard map[kv.NodeID]runningPeer
}

// runningPeer is a peer that runs: its name, the incarnation of its data directory, and
// when it was heard from last.
type runningPeer struct {
	name        string
	incarnation kv.Incarnation
	at          time.Time
}

const (
	// peerSilenceMax is how long a peer still counts as running after its last message.
	// Peers greet every second.
	peerSilenceMax = 2500 * time.Millisecond
	// refusalGrace is how long peers may refuse this node before it stops. Peers that
	// refuse it because the former process of this name has just died accept it sooner.
	refusalGrace = 4 * time.Second
	// lateRefusalGrace is the same for a node that peers have accepted since it started:
	// after a change of members, the map of the others may be older than this node's. If
	// they refuse it for longer, they removed it while it could not hear of that.
	lateRefusalGrace = 30 * time.Second
)

// heardFrom notes that a peer which refuseDuplicate let in is still running.
func (r *runningPeers) heardFrom(peer kv.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.heard[peer]; ok {
		last.at = time.Now()
		r.heard[peer] = last
	}
}

// disconnected notes that the connection to a peer has ended: its process may have,
// too.
func (r *runningPeers) disconnected(peer kv.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.heard[peer]; ok {
		last.at = time.Time{}
		r.heard[peer] = last
	}
}

// refuseDuplicate returns an error if another process runs as the same node: with another
// directory, or with a copy of the same one under another name.
func (r *runningPeers) refuseDuplicate(peer wire.Node) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	last, ok := r.heard[peer.ID]
	same := last.incarnation == peer.Incarnation && last.name == peer.Name
	if !ok || same || time.Since(last.at) > peerSilenceMax {
		if r.heard == nil {
			r.heard = map[kv.NodeID]runningPeer{}
		}
		r.heard[peer.ID] = runningPeer{peer.Name, peer.Incarnation, time.Now()}
		return nil
	}
	if last.name != peer.Name {
		return fmt.Errorf("%s is the same node as %s, which runs: start a new node with an "+
			"empty data directory, and with --join instead of initial-cluster",
			peer.Name, last.name)
	}
	return fmt.Errorf("the name %s is taken: another node with it runs, with a data directory "+
		"of its own; give this one its own name, or stop the other", peer.Name)
}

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
		"with --join and the peer address of a member. If this node is a member, start it with "+
		"the name, initial-cluster, initial-cluster-token, initial-shards, split-at and replicas "+
		"that the cluster was created with", refusals(m.transport.Peers())[0])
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
