package auth

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
)

// AddNode implements kv.NodeAdmin. It needs the role root.
func (g *Guard) AddNode(ctx context.Context, name, peer string) (kv.NodeID, error) {
	if err := g.requireRoot(ctx, "add a node"); err != nil {
		return 0, err
	}
	return g.node.AddNode(ctx, name, peer)
}

// AddLearner implements kv.NodeAdmin. It needs the role root.
func (g *Guard) AddLearner(ctx context.Context, name, peer string) (kv.NodeID, error) {
	if err := g.requireRoot(ctx, "add a node"); err != nil {
		return 0, err
	}
	return g.node.AddLearner(ctx, name, peer)
}

// PromoteNode implements kv.NodeAdmin. It needs the role root.
func (g *Guard) PromoteNode(ctx context.Context, id kv.NodeID) error {
	if err := g.requireRoot(ctx, "promote a member"); err != nil {
		return err
	}
	return g.node.PromoteNode(ctx, id)
}

// RemoveNode implements kv.NodeAdmin. It needs the role root.
func (g *Guard) RemoveNode(ctx context.Context, id kv.NodeID) error {
	if err := g.requireRoot(ctx, "remove a node"); err != nil {
		return err
	}
	return g.node.RemoveNode(ctx, id)
}

// SplitShard implements kv.NodeAdmin. It needs the role root.
func (g *Guard) SplitShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	if err := g.requireRoot(ctx, "split a shard"); err != nil {
		return kv.ShardChange{}, err
	}
	return g.node.SplitShard(ctx, at)
}

// MergeShard implements kv.NodeAdmin. It needs the role root.
func (g *Guard) MergeShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	if err := g.requireRoot(ctx, "merge a shard"); err != nil {
		return kv.ShardChange{}, err
	}
	return g.node.MergeShard(ctx, at)
}

// MoveShard implements kv.NodeAdmin. It needs the role root.
func (g *Guard) MoveShard(ctx context.Context, move kv.ShardMove) (kv.ShardChange, error) {
	if err := g.requireRoot(ctx, "move a shard"); err != nil {
		return kv.ShardChange{}, err
	}
	return g.node.MoveShard(ctx, move)
}

// DrainNode implements kv.NodeAdmin. It needs the role root.
func (g *Guard) DrainNode(
	ctx context.Context, id kv.NodeID, drained bool,
) (unchanged bool, err error) {
	if err := g.requireRoot(ctx, "drain a node"); err != nil {
		return false, err
	}
	return g.node.DrainNode(ctx, id, drained)
}

// MoveNode implements kv.NodeAdmin. It needs the role root.
func (g *Guard) MoveNode(ctx context.Context, id kv.NodeID, peer string) error {
	if err := g.requireRoot(ctx, "change the address of a node"); err != nil {
		return err
	}
	return g.node.MoveNode(ctx, id, peer)
}
