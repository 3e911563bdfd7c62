package kv

import "context"

// ShardMove describes moving a shard's replica from one node to another.
type ShardMove struct {
	Shard    ShardID
	From, To NodeID
}

// ShardChange is the result of a split, a merge or a move.
type ShardChange struct {
	// Shard is the shard that has the key afterwards, or whose replica moves.
	Shard ShardID
	// Unchanged is true if the change was made or planned before. Of concurrent requests
	// for one change, all but one are unchanged.
	Unchanged bool
	// Unsure is true if Unchanged is unknown, because an earlier try got no answer.
	Unsure bool
	// Warning names a disadvantage of the placement after a move, "" if there is none.
	Warning string
}

// NodeAdmin adds nodes to a running cluster, removes them, and splits, merges and moves shards.
type NodeAdmin interface {
	// AddNode assigns a node its ID before its first start. The node may then join from
	// the advertised peer address (host:port). If name is "", the node supplies it on
	// joining. AddNode returns ErrNodeExists if the name or address is taken, and
	// ErrInvalid for a malformed name.
	AddNode(ctx context.Context, name, peer string) (NodeID, error)
	// AddLearner is AddNode for a node that votes only after PromoteNode. While a member has a
	// version without learners, it is just AddNode.
	AddLearner(ctx context.Context, name, peer string) (NodeID, error)
	// PromoteNode makes a learner a voting member, and returns once it votes in all its shards,
	// or with ErrUnfinished. A learner that has not caught up is ErrConflict, a node that votes
	// already ErrInvalid.
	PromoteNode(ctx context.Context, id NodeID) error
	// RemoveNode removes a node permanently. It returns once the node is no longer listed
	// and may be switched off, or with ErrUnfinished when ctx ends. The last node can't
	// be removed, nor one whose replicas need a node that is down (ErrInvalid), or more
	// space than the others have (ErrNoSpace). An unknown node is ErrNodeNotFound.
	RemoveNode(ctx context.Context, id NodeID) error
	// DrainNode moves all replicas off a node, which stays a member. It waits and fails
	// like RemoveNode. With drained false it allows replicas again, without waiting for
	// them. unchanged is true if the node was already in that state.
	DrainNode(ctx context.Context, id NodeID, drained bool) (unchanged bool, err error)
	// MoveNode changes a node's peer address.
	MoveNode(ctx context.Context, id NodeID, peer string) error
	// SplitShard splits a shard at a key, and returns the new one once it serves. If a
	// shard begins there already, it is no longer merged automatically. A planned merge
	// is cancelled, or ErrConflict is returned if it is too late for that. After
	// ErrTimeout the split may still happen.
	SplitShard(ctx context.Context, at []byte) (ShardChange, error)
	// MergeShard merges the shard that begins at a key into the one before it, and
	// returns the latter once it has the keys. If no shard begins there, nothing changes.
	// The first shard can't be merged (ErrInvalid). It is ErrInvalid too if SplitShard
	// cancels the merge meanwhile. After ErrTimeout the merge may still happen.
	MergeShard(ctx context.Context, at []byte) (ShardChange, error)
	// MoveShard moves a replica of a shard to another node, and returns at once: the
	// old replica is deleted when the new one is complete. Status shows the progress. If
	// the shard is on To and not on From already, nothing changes.
	// An impossible move is ErrInvalid, ErrNodeNotFound, or an error that says why the
	// node can't take the replica now.
	MoveShard(ctx context.Context, move ShardMove) (ShardChange, error)
}
