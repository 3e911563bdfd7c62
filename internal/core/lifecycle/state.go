package lifecycle

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// State is what a node knows of itself. What it refers to is immutable.
type State struct {
	Cluster   kv.ClusterID
	Self      wire.Node
	Role      wire.Role
	Founding  member.Founding
	Map       *placement.Map
	HasLeader bool
	// Met has the last directory of each peer that the node has ever met.
	Met  map[kv.NodeID]kv.Incarnation
	Lost member.Lost
	// Waiting says what a node without a founding waits for. Empty are founders that wait too.
	Waiting  string
	Empty    []wire.Node
	founders []wire.Node
}

// Nodes returns the current and former members: those of the map, or else the founders.
func (s *State) Nodes() []placement.Node {
	if len(s.Map.Nodes) > 0 {
		return s.Map.Nodes
	}
	return Listed(s.founders)
}

// Listed returns nodes as a map lists them.
func Listed(nodes []wire.Node) []placement.Node {
	list := make([]placement.Node, len(nodes))
	for i, node := range nodes {
		list[i] = placement.Node{ID: node.ID, Name: node.Name, Peer: node.Peer}
	}
	return list
}

// Knows reports whether a node is among Nodes.
func (s *State) Knows(id kv.NodeID) bool {
	return slices.ContainsFunc(s.Nodes(), func(n placement.Node) bool { return n.ID == id })
}

// Others returns the current members without this node.
func (s *State) Others() []placement.Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes()), func(n placement.Node) bool {
		return n.ID == s.Self.ID || n.State == placement.NodeGone
	})
}

// lists reports whether nodes has a current member with the name and address of another node. A
// member that was added and has not started has no name yet. One found in the DNS is named after
// its address.
func lists(nodes []placement.Node, other wire.Node) bool {
	return slices.ContainsFunc(nodes, func(n placement.Node) bool {
		return n.State != placement.NodeGone && n.Peer == other.Peer &&
			(n.Name == other.Name || n.Name == "" || n.Name == n.Peer)
	})
}

// directory returns the node's own data directory.
func (s *State) directory() member.Directory {
	return member.Directory{Node: s.Self.ID, Incarnation: s.Self.Incarnation}
}

// directories returns the node's directory and those that it has met.
func (s *State) directories() map[kv.NodeID]kv.Incarnation {
	all := map[kv.NodeID]kv.Incarnation{s.Self.ID: s.Self.Incarnation}
	maps.Copy(all, s.Met)
	return all
}

// mayHaveData reports whether the node has founded shards, or has met a peer that could send some.
func (s *State) mayHaveData() bool {
	return s.Role == wire.RoleFounder || s.Role == wire.RoleReplacement && len(s.Met) > 0
}

// sharesFounding reports whether a founding is provably that of the node.
func (s *State) sharesFounding(cluster kv.ClusterID, other member.Founding) bool {
	own := s.Founding
	if cluster != s.Cluster || !own.Exists() {
		return false
	}
	if own.IsInferred() || other.IsInferred() {
		own = own.With(s.directories())
	}
	return own.Matches(other)
}

// isPeer reports whether a report is from the node's cluster. Two nodes with inferred foundings
// may have met no directory in common. Then it is enough that they list each other.
func (s *State) isPeer(r *Report) bool {
	return s.sharesFounding(r.Cluster, r.Founding) ||
		r.Cluster == s.Cluster && s.Founding.Exists() && s.Founding.IsInferred() &&
			r.Founding.IsInferred() && lists(s.Nodes(), r.Node) && lists(r.Nodes, s.Self)
}

// The errors of Admit.
var (
	// ErrNoPeer is for a node of another founding.
	ErrNoPeer = errors.New("no peer")
	// ErrPeerRemoved is for a node that must never run again with its directory.
	ErrPeerRemoved = errors.New("the peer was removed")
)

// Admit returns an error unless the sender of a hello is a peer (invariant 1).
func (s *State) Admit(h *wire.Hello) error {
	founding, err := member.DecodeFounding(h.Founding)
	switch {
	case err != nil:
		return err
	case !s.Founding.Exists():
		return fmt.Errorf("%w: %s belongs to no cluster yet", ErrNoPeer, s.Self.Name)
	case !s.accepts(h, founding):
		return fmt.Errorf("%w: %s and %s belong to two clusters that were founded with the same "+
			"names and token", ErrNoPeer, h.Node.Name, s.Self.Name)
	case s.Lost.Has(h.Node.ID, h.Node.Incarnation), s.Map.IsGone(h.Node.ID):
		return ErrPeerRemoved
	}
	return nil
}

// accepts is isPeer for a hello. Its sender lists this node, or it would not have sent it.
func (s *State) accepts(h *wire.Hello, founding member.Founding) bool {
	switch {
	case h.Cluster != s.Cluster:
		return false
	case s.Met[h.Node.ID] == h.Node.Incarnation, s.sharesFounding(h.Cluster, founding):
		return true
	}
	return s.Founding.IsInferred() && founding.Exists() && founding.IsInferred() &&
		lists(s.Nodes(), h.Node)
}
