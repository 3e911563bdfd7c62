package placement

import (
	"bytes"

	"github.com/miruvor/miruvor/internal/kv"
)

// This file has the changes that an administrator asks for. A request may be repeated, so each
// returns the map as it is, with the same version, if that has the change already.

// member returns a node that has not left, or kv.ErrNodeNotFound.
func (m *Map) member(id kv.NodeID) (*Node, error) {
	if n := m.Node(id); n != nil && n.State != NodeGone {
		return n, nil
	}
	return nil, kv.ErrNodeNotFound
}

// RequestLeave returns the map in which a node is leaving: see Leave.
func (m *Map) RequestLeave(id kv.NodeID, r *Reports) (Map, error) {
	if n, err := m.member(id); err != nil || n.State == NodeLeaving {
		return *m, err
	}
	return m.Leave(id, r)
}

// RequestDrain returns the map in which a node is drained, or no longer: see Drain and Refill.
func (m *Map) RequestDrain(id kv.NodeID, drained bool, r *Reports) (Map, error) {
	switch n, err := m.member(id); {
	case err != nil:
		return Map{}, err
	case n.State == NodeLeaving:
		return Map{}, kv.Invalid("node %q is leaving the cluster", n.Name)
	case drained && (n.State != NodeDrained || m.HasReplica(id)):
		return m.Drain(id, r)
	case !drained && n.State == NodeDrained:
		return m.Refill(id)
	}
	return *m, nil
}

// RequestAddress returns the map in which a node has a peer address. It gets that of another node
// only if it answers there. The other one then has the node's old address until it announces its
// own: no address is listed twice, and nodes that have swapped theirs don't wait for each other.
func (m *Map) RequestAddress(id kv.NodeID, peer string, answersThere func() bool) (Map, error) {
	n, err := m.member(id)
	if err != nil || n.Peer == peer {
		return *m, err
	}
	if other, _ := m.Find("", peer); other != nil && answersThere() {
		next := m.next()
		next.Node(id).Peer, next.Node(other.ID).Peer = peer, n.Peer
		return next, next.Validate()
	}
	return m.Rename(id, n.Name, peer)
}

// RequestMerge returns the map that plans to remove the border at a key.
func (m *Map) RequestMerge(at []byte, r *Reports) (Map, error) {
	switch s := m.Locate(at); {
	case !bytes.Equal(s.Range.Start, at):
	case s.Merge == nil:
		next, err := m.PlanMerge(at)
		if err == nil {
			err = m.checkMergeRoom(s, r)
		}
		return next, err
	case s.Merge.CalledOff:
		return *m, s.CalledOffError()
	}
	return *m, nil
}

// CalledOffError returns the error for a merge of the shard that was called off. It is not
// kv.ErrConflict, after which callers would plan the merge again.
func (s *Shard) CalledOffError() error {
	return kv.Invalid("the merge is called off: shard %d begins at %q", uint32(s.ID), s.Range.Start)
}

// BorderAt reports whether the map has or plans a border at a key, and does not plan to remove it.
// merging is the shard that begins there if it has a merge, even one that is called off, else 0.
func (m *Map) BorderAt(at []byte) (stays bool, merging kv.ShardID) {
	switch s := m.Locate(at); {
	case !bytes.Equal(s.Range.Start, at):
		return s.Split != nil && bytes.Equal(s.Split.At, at), 0
	case s.Merge != nil:
		return s.Merge.CalledOff, s.ID
	}
	return true, 0
}

// NodesAround returns the nodes of the shard that has a key, and of the one that ends there.
func (m *Map) NodesAround(key []byte) (nodes []kv.NodeID) {
	for _, s := range m.Shards {
		if s.Range.Contains(key) || bytes.Equal(s.Range.End, key) {
			nodes = append(nodes, s.Nodes...)
		}
	}
	return nodes
}

// RequestBorder returns the map with a border at a key that no automatic merge removes: it plans
// a split, or marks a border that is there or planned. It returns m itself if nothing is to do.
//
// A merge that is planned there is called off. The border goes all the same if the shard has
// given its keys already.
func (m *Map) RequestBorder(at []byte) (Map, error) {
	next := m.next()
	s := next.Locate(at)
	begins, planned := bytes.Equal(s.Range.Start, at), s.Split != nil && bytes.Equal(s.Split.At, at)
	switch {
	case begins && s.Merge != nil && !s.Merge.CalledOff:
		s.callOffMerge()
	case begins && s.Grown:
		s.Grown = false
	case planned && s.Split.Grown:
		s.Split = &Split{At: s.Split.At, Child: s.Split.Child}
	case begins || planned:
		return *m, nil
	default:
		return m.PlanSplit(at)
	}
	return next, nil
}
