package placement

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Node is a current or former member of the cluster.
type Node struct {
	ID   kv.NodeID
	Name string
	// Peer is the address (host:port) for the other nodes.
	Peer  string
	State NodeState `json:",omitempty"`
}

// NodeState is the state of a node's membership.
type NodeState string

const (
	// NodeMember has replicas, or may get some.
	NodeMember NodeState = ""
	// NodeLearner is among the nodes of no shard, so it never votes. It has standbys instead.
	NodeLearner NodeState = "learner"
	// NodeDrained gets no replicas, and loses its current ones, but stays a member.
	NodeDrained NodeState = "drained"
	// NodeLeaving is drained, too, and then goes.
	NodeLeaving NodeState = "leaving"
	// NodeGone has left for good. Its ID is never reused.
	NodeGone NodeState = "gone"
)

// Node returns the node with an ID, nil if the map does not have it.
func (m *Map) Node(id kv.NodeID) *Node {
	i, ok := slices.BinarySearchFunc(m.Nodes, id, func(n Node, id kv.NodeID) int {
		return cmp.Compare(n.ID, id)
	})
	if !ok {
		return nil
	}
	return &m.Nodes[i]
}

// IsFirst reports whether m is the map with which the cluster was founded. It lists no nodes,
// except on a founder that has joined again.
func (m *Map) IsFirst() bool { return m.Version() == 1 }

// IsGone reports whether a node has left the cluster.
func (m *Map) IsGone(id kv.NodeID) bool {
	n := m.Node(id)
	return n != nil && n.State == NodeGone
}

// HasLeaving reports whether any node is leaving.
func (m *Map) HasLeaving() bool {
	return slices.ContainsFunc(m.Nodes, func(n Node) bool { return n.State == NodeLeaving })
}

// Named returns the current member with a name, nil if there is none.
func (m *Map) Named(name string) *Node {
	for i := range m.Nodes {
		if m.Nodes[i].Name == name && m.Nodes[i].State != NodeGone {
			return &m.Nodes[i]
		}
	}
	return nil
}

// HasReplica reports whether a node should have a replica of a shard.
func (m *Map) HasReplica(id kv.NodeID) bool {
	found := false
	m.all(func(s *Shard) { found = found || slices.Contains(s.Nodes, id) })
	return found
}

// ShardsOn returns the shards of which a node should have a replica, the system shard first.
func (m *Map) ShardsOn(id kv.NodeID) (shards []*Shard) {
	m.all(func(s *Shard) {
		if slices.Contains(s.Nodes, id) {
			shards = append(shards, s)
		}
	})
	return shards
}

// next returns a mutable copy of m with the next version.
func (m *Map) next() Map {
	next := Map{System: m.System, Shards: slices.Clone(m.Shards), Nodes: slices.Clone(m.Nodes)}
	next.Tenants = slices.Clone(m.Tenants)
	next.System.Epoch++
	return next
}

// all visits the shards, the system shard first.
func (m *Map) all(visit func(*Shard)) {
	visit(&m.System)
	for s := range m.DataShards {
		visit(s)
	}
}

// Join returns the map after a node has joined. Shards with too few replicas get more: on the
// new node, whose room is not known yet, and on others that run and have room.
func (m *Map) Join(name, peer string, r *Reports) (Map, error) {
	return m.add(Node{Name: name, Peer: peer}, r)
}

// add returns the map with a new node, which gets the next ID.
func (m *Map) add(n Node, r *Reports) (Map, error) {
	if len(m.Nodes) == 0 {
		return Map{}, kv.Invalid("a map without nodes can't get another")
	}
	if known, err := m.Find(n.Name, n.Peer); known != nil || err != nil {
		return Map{}, cmp.Or(err, kv.ErrNodeExists)
	}
	next := m.next()
	n.ID = next.Nodes[len(next.Nodes)-1].ID + 1
	next.Nodes = append(next.Nodes, n)
	next.System.Replicas = m.knownReplicas(r)
	c := newChoice(&next, r)
	c.joining = n.ID
	c.fill(m.replicas(r))
	return next, next.Validate()
}

// Leave returns the map after a node was told to leave. Other nodes that run and have room take
// over its replicas. If all others have a replica already, the shard has one replica less.
//
// It refuses if the node could not get rid of a replica: kv.ErrNoSpace if the others have no
// room, kv.ErrInvalid if they are down. A node that is down itself can leave all the same,
// unless it has the only replica of a shard. The planner adds the missing ones later.
func (m *Map) Leave(id kv.NodeID, r *Reports) (Map, error) { return m.empty(id, NodeLeaving, r) }

// Drain returns the map after a node was drained: other nodes take over its replicas, as
// when it leaves.
func (m *Map) Drain(id kv.NodeID, r *Reports) (Map, error) { return m.empty(id, NodeDrained, r) }

// Refill returns the map after a drained node may have replicas again.
func (m *Map) Refill(id kv.NodeID) (Map, error) {
	next := m.next()
	n := next.Node(id)
	if n == nil || n.State != NodeDrained {
		return Map{}, kv.Invalid("%s is not drained", m.NameOf(id))
	}
	n.State = NodeMember
	return next, next.Validate()
}

// empty returns the map after a node got a state in which it has no replicas.
func (m *Map) empty(id kv.NodeID, state NodeState, r *Reports) (Map, error) {
	next := m.next()
	n := next.Node(id)
	if n == nil || n.State == NodeGone {
		return Map{}, fmt.Errorf("%w: %d", kv.ErrNodeNotFound, uint64(id))
	}
	if n.State == NodeLearner && state == NodeDrained { // to undo that would give it a vote
		return Map{}, kv.Invalid("%s is a learner: promote it, or remove it", m.NameOf(id))
	}
	n.State = state
	if !slices.ContainsFunc(next.Nodes, func(n Node) bool { return n.State == NodeMember }) {
		return Map{}, kv.Invalid("node %q is the last one that may hold data", n.Name)
	}
	c, err := newChoice(&next, r), error(nil)
	next.all(func(s *Shard) {
		if err == nil && s.Merge == nil {
			err = c.takeOver(s, id)
		}
	})
	if err != nil {
		return Map{}, err
	}
	next.followTargets()
	return next, next.Validate()
}

// Remove returns the map after a node that was leaving has gone.
func (m *Map) Remove(id kv.NodeID) (Map, error) {
	next := m.next()
	n := next.Node(id)
	if n == nil || n.State != NodeLeaving {
		return Map{}, fmt.Errorf("%w: %s was not told to leave", kv.ErrInvalid, m.NameOf(id))
	}
	n.State = NodeGone
	return next, next.Validate()
}

// Find returns the node with a name or, if it was added without one, with an address; nil if
// there is none. It is an error if another node has the address.
func (m *Map) Find(name, peer string) (*Node, error) {
	if n := m.Named(name); n != nil && name != "" {
		return n, nil
	}
	for i := range m.Nodes {
		switch n := &m.Nodes[i]; {
		case n.Peer != peer || n.State == NodeGone:
		case n.Name == "" || name == "":
			return n, nil
		default:
			return nil, kv.Because(kv.ErrNodeExists, "the address %s is that of node %s; to "+
				"rename that one, start it with its data directory", peer, n.Name)
		}
	}
	return nil, nil
}

// Rename returns the map after a node got another name or address. It returns
// kv.ErrNodeExists if another member has one of them.
func (m *Map) Rename(id kv.NodeID, name, peer string) (Map, error) {
	next := m.next()
	n := next.Node(id)
	if n == nil || n.State == NodeGone {
		return Map{}, fmt.Errorf("%w: %d", kv.ErrNodeNotFound, uint64(id))
	}
	if other := m.Named(name); other != nil && other.ID != id && name != "" {
		return Map{}, kv.Because(kv.ErrNodeExists, "the name %s is taken by the node at %s", name,
			other.Peer)
	}
	for _, other := range m.Nodes {
		if other.ID != id && other.Peer == peer && other.State != NodeGone {
			return Map{}, kv.Because(kv.ErrNodeExists, "the address %s is that of node %s", peer,
				other.Name)
		}
	}
	n.Name, n.Peer = name, peer
	return next, next.Validate()
}

// validateNodes checks that nodes are in order, and that shards are on current members.
// A map without nodes is valid: the members are then those of the configuration.
func (m *Map) validateNodes() error {
	if len(m.Nodes) == 0 {
		return nil
	}
	if !slices.IsSortedFunc(m.Nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) }) {
		return fmt.Errorf("%w: the nodes of the map are not in order", kv.ErrCorrupt)
	}
	err := error(nil)
	m.all(func(s *Shard) {
		if len(s.Nodes) == 0 {
			err = fmt.Errorf("%w: shard %v is on no node", kv.ErrCorrupt, s.ID)
		}
		for _, id := range s.Nodes {
			if n := m.Node(id); n == nil || n.State == NodeGone {
				err = fmt.Errorf("%w: shard %v is on %v, which is no member", kv.ErrCorrupt,
					s.ID, id)
			}
		}
	})
	return err
}

func encodeNode(n Node) []byte {
	data, err := json.Marshal(n)
	if err != nil {
		panic(fmt.Sprintf("placement: a node always encodes: %v", err))
	}
	return data
}

func decodeNode(data []byte) (Node, error) {
	var n Node
	if err := json.Unmarshal(data, &n); err != nil {
		return n, fmt.Errorf("%w: node of the map: %v", kv.ErrCorrupt, err)
	}
	return n, nil
}
