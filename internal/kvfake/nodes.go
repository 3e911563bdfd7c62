package kvfake

import (
	"context"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/netaddr"
)

var _ kv.NodeAdmin = (*Store)(nil)

// WithNodes replaces the nodes that Status lists. The first one answers.
func WithNodes(nodes ...kv.NodeStatus) Option {
	return func(s *Store) { s.nodes = nodes }
}

// AddNode implements kv.NodeAdmin. The node never starts, unless SetNode says so.
func (s *Store) AddNode(ctx context.Context, name, peer string) (kv.NodeID, error) {
	return s.addNode(ctx, name, peer, false)
}

// AddLearner implements kv.NodeAdmin.
func (s *Store) AddLearner(ctx context.Context, name, peer string) (kv.NodeID, error) {
	return s.addNode(ctx, name, peer, true)
}

func (s *Store) addNode(ctx context.Context, name, peer string, learner bool) (kv.NodeID, error) {
	if err := s.begin(ctx); err != nil {
		return 0, err
	}
	defer s.end()
	if err := s.checkPeer(0, peer); err != nil {
		return 0, err
	}
	id := s.lastNode
	for _, n := range s.nodes {
		id = max(id, n.ID)
		if name != "" && n.Name == name {
			return 0, kv.Because(kv.ErrNodeExists, "the name %q is taken by the node at %s",
				name, n.Peer)
		}
	}
	s.lastNode = id + 1
	s.nodes = append(s.nodes, kv.NodeStatus{
		ID: s.lastNode, Name: name, Peer: peer, Joining: true, Contact: kv.Contact{Unmet: true},
		Learner: learner,
	})
	return s.lastNode, nil
}

// PromoteNode implements kv.NodeAdmin. A learner has caught up unless it is joining.
func (s *Store) PromoteNode(ctx context.Context, id kv.NodeID) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	defer s.end()
	n, err := s.node(id)
	switch {
	case err != nil:
		return err
	case !n.Learner && !n.Joining:
		return kv.Invalid("%s is no learner", n.Label())
	case n.Learner && n.Joining:
		return kv.Because(kv.ErrConflict, "%s has not caught up", n.Label())
	}
	n.Learner = false
	return nil
}

// RemoveNode implements kv.NodeAdmin. A node that is not connected is gone at once. Another
// one is leaving until DropNode is called.
func (s *Store) RemoveNode(ctx context.Context, id kv.NodeID) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	defer s.end()
	n, err := s.node(id)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(s.nodes, func(n kv.NodeStatus) bool {
		return n.ID != id && !n.Leaving
	}) {
		return kv.Invalid("node %q is the last one, it can't be removed", n.Name)
	}
	if n.Leaving = true; n.Connected {
		return kv.Because(kv.ErrUnfinished, "%s is leaving: it still has shard 1", n.Label())
	}
	s.drop(id)
	return nil
}

// DrainNode implements kv.NodeAdmin.
func (s *Store) DrainNode(
	ctx context.Context, id kv.NodeID, drained bool,
) (unchanged bool, err error) {
	if err := s.begin(ctx); err != nil {
		return false, err
	}
	defer s.end()
	n, err := s.node(id)
	if err == nil {
		unchanged, n.Drained = n.Drained == drained, drained
	}
	return unchanged, err
}

// MoveNode implements kv.NodeAdmin.
func (s *Store) MoveNode(ctx context.Context, id kv.NodeID, peer string) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	defer s.end()
	n, err := s.node(id)
	if err == nil {
		err = s.checkPeer(id, peer)
	}
	if err == nil {
		n.Peer = peer
	}
	return err
}

// SplitShard implements kv.NodeAdmin. The store has no shards, so it only counts them.
func (s *Store) SplitShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	if err := s.begin(ctx); err != nil {
		return kv.ShardChange{}, err
	}
	defer s.end()
	if len(at) == 0 {
		return kv.ShardChange{}, kv.Invalid("the first shard begins before all keys")
	}
	i := slices.Index(s.shards.splits, string(at))
	unchanged := i >= 0
	if !unchanged {
		i = len(s.shards.splits)
		s.shards.splits = append(s.shards.splits, string(at))
	}
	return kv.ShardChange{Shard: kv.ShardID(i + 2), Unchanged: unchanged}, nil
}

// MergeShard implements kv.NodeAdmin.
func (s *Store) MergeShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	if err := s.begin(ctx); err != nil {
		return kv.ShardChange{}, err
	}
	defer s.end()
	if len(at) == 0 {
		return kv.ShardChange{}, kv.Invalid("the first shard can't be merged into another one")
	}
	merged := slices.Index(s.shards.splits, string(at))
	if merged >= 0 {
		s.shards.splits[merged] = "" // its ID is not used again
	}
	before, id := "", kv.ShardID(1)
	for i, start := range s.shards.splits {
		if start > before && start < string(at) {
			before, id = start, kv.ShardID(i+2)
		}
	}
	return kv.ShardChange{Shard: id, Unchanged: merged < 0}, nil
}

// MoveShard implements kv.NodeAdmin. The first node has all shards, and a move never completes.
func (s *Store) MoveShard(ctx context.Context, move kv.ShardMove) (kv.ShardChange, error) {
	if err := s.begin(ctx); err != nil {
		return kv.ShardChange{}, err
	}
	defer s.end()
	if move.Shard != 1 && int(move.Shard) > len(s.shards.splits)+1 {
		return kv.ShardChange{}, kv.Invalid("there is no shard %d", uint32(move.Shard))
	}
	for _, id := range []kv.NodeID{move.From, move.To} {
		if _, err := s.node(id); err != nil {
			return kv.ShardChange{}, err
		}
	}
	var err error
	shard, change := uint32(move.Shard), kv.ShardChange{Shard: move.Shard}
	switch first := s.nodes[0].ID; {
	case move.From != first && move.To == first:
		change.Unchanged = true
	case move.From != first:
		err = kv.Invalid("node %d has no copy of shard %d", uint64(move.From), shard)
	case move.To == first:
		err = kv.Invalid("node %d has a copy of shard %d already", uint64(first), shard)
	case slices.Contains(s.shards.moving, move.Shard):
		err = kv.Because(kv.ErrConflict, "a copy of shard %d is being moved", shard)
	default:
		s.shards.moving = append(s.shards.moving, move.Shard)
	}
	return change, err
}

// SetNode replaces what Status says of a node that is there.
func (s *Store) SetNode(as kv.NodeStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n, err := s.node(as.ID); err == nil {
		*n = as
	}
}

// DropNode removes a node from Status, as when a leaving one has nothing left.
func (s *Store) DropNode(id kv.NodeID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drop(id)
}

func (s *Store) drop(id kv.NodeID) {
	s.lastNode = max(s.lastNode, id) // an ID is never given again
	s.nodes = slices.DeleteFunc(s.nodes, func(n kv.NodeStatus) bool { return n.ID == id })
}

func (s *Store) node(id kv.NodeID) (*kv.NodeStatus, error) {
	i := slices.IndexFunc(s.nodes, func(n kv.NodeStatus) bool { return n.ID == id })
	if i < 0 {
		return nil, kv.Because(kv.ErrNodeNotFound, "there is no node %d", uint64(id))
	}
	return &s.nodes[i], nil
}

// checkPeer refuses an invalid address, and the address of any node but id.
func (s *Store) checkPeer(id kv.NodeID, peer string) error {
	if netaddr.Check(peer) != nil || strings.HasSuffix(peer, ":") {
		return kv.Invalid("peer is %q, it must be host:port", peer)
	}
	for _, n := range s.nodes {
		if n.ID != id && n.Peer == peer {
			return kv.Because(kv.ErrNodeExists, "node %d has the address %s", uint64(n.ID), peer)
		}
	}
	return nil
}

// RefreshMap does nothing: Status always lists the current nodes.
func (s *Store) RefreshMap(context.Context) error { return nil }

// IsAlone reports false: tests share one Store among the keepers of several nodes.
func (s *Store) IsAlone(context.Context) bool { return false }
