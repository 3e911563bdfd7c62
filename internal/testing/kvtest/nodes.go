package kvtest

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Administered is a store with kv.NodeAdmin.
type Administered interface {
	kv.Store
	kv.NodeAdmin
}

// RunNodeAdmin tests an implementation of kv.NodeAdmin, which has a single node. The
// suite starts no other node, and removes those that it adds.
func RunNodeAdmin(t *testing.T, store Administered) {
	ctx, cancel := context.WithTimeout(t.Context(), caseTimeout)
	defer cancel()
	const peer, other, third = "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:3"
	self := mustNodes(t, ctx, store, 1)[0]
	id, err := store.AddNode(ctx, "added", peer)
	if err != nil || id == 0 || id == self.ID {
		t.Fatalf("a node is added as %v, %v", id, err)
	}
	nameless, err := store.AddLearner(ctx, "", other)
	if err != nil || nameless <= id {
		t.Fatalf("a node without a name is added as %v, %v", nameless, err)
	}
	nodes := mustNodes(t, ctx, store, 3)
	if n := nodes[1]; n.ID != id || n.Name != "added" || n.Peer != peer || n.Connected {
		t.Errorf("a node that never started is told of as %+v", n)
	}
	for name, step := range map[string]struct{ got, want error }{
		"add a name that is taken":       {addNode(ctx, store, "added", third), kv.ErrNodeExists},
		"add an address that is taken":   {addNode(ctx, store, "more", peer), kv.ErrNodeExists},
		"add without an address":         {addNode(ctx, store, "more", ""), kv.ErrInvalid},
		"remove an unknown node":         {store.RemoveNode(ctx, id+1000), kv.ErrNodeNotFound},
		"promote an unknown node":        {store.PromoteNode(ctx, id+1000), kv.ErrNodeNotFound},
		"promote a learner that is down": {store.PromoteNode(ctx, nameless), kv.ErrConflict},
		"move an unknown node":           {store.MoveNode(ctx, id+1000, third), kv.ErrNodeNotFound},
		"move to an address of another":  {store.MoveNode(ctx, id, other), kv.ErrNodeExists},
		"move to no address":             {store.MoveNode(ctx, id, ""), kv.ErrInvalid},
		"move":                           {store.MoveNode(ctx, id, third), nil},
		"move to where it is":            {store.MoveNode(ctx, id, third), nil},
	} {
		if !errors.Is(step.got, step.want) {
			t.Errorf("%s: %v, want %v", name, step.got, step.want)
		}
	}
	testDrain(t, ctx, store, id)
	for _, id := range []kv.NodeID{id, nameless} {
		if err := store.RemoveNode(ctx, id); err != nil {
			t.Fatalf("remove %v: %v", id, err)
		}
	}
	mustNodes(t, ctx, store, 1)
	if err := store.RemoveNode(ctx, self.ID); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("remove the last node: %v", err)
	}
	if again, err := store.AddNode(ctx, "added", peer); err != nil || again <= nameless {
		t.Errorf("after %v, a node is added as %v, %v", nameless, again, err)
	} else if err := store.RemoveNode(ctx, again); err != nil {
		t.Error(err)
	}
	mustNodes(t, ctx, store, 1)
	testSplit(t, ctx, store)
	testShardMove(t, ctx, store, self.ID)
}

// testDrain drains the second of three nodes, and undoes that.
func testDrain(t *testing.T, ctx context.Context, store Administered, id kv.NodeID) {
	if _, err := store.DrainNode(ctx, id+1000, true); !errors.Is(err, kv.ErrNodeNotFound) {
		t.Errorf("drain an unknown node: %v", err)
	}
	for _, drained := range []bool{true, false} {
		for _, again := range []bool{false, true} {
			unchanged, err := store.DrainNode(ctx, id, drained)
			if err != nil || unchanged != again {
				t.Errorf("drained %v, again %v: unchanged %v, %v", drained, again, unchanged, err)
			}
		}
		if nodes := mustNodes(t, ctx, store, 3); nodes[1].Drained != drained || nodes[2].Drained {
			t.Errorf("the second node is drained: %v, and told of are %+v", drained, nodes)
		}
	}
}

// testShardMove tests what MoveShard refuses. self has all shards.
func testShardMove(t *testing.T, ctx context.Context, store kv.NodeAdmin, self kv.NodeID) {
	move := func(shard kv.ShardID, from, to kv.NodeID) error {
		_, err := store.MoveShard(ctx, kv.ShardMove{Shard: shard, From: from, To: to})
		return err
	}
	for name, step := range map[string]struct{ got, want error }{
		"an unknown shard":        {move(99, self, self), kv.ErrInvalid},
		"from an unknown node":    {move(1, 99, self), kv.ErrNodeNotFound},
		"to an unknown node":      {move(1, self, 99), kv.ErrNodeNotFound},
		"to the node that has it": {move(1, self, self), kv.ErrInvalid},
	} {
		if !errors.Is(step.got, step.want) {
			t.Errorf("move %s: %v, want %v", name, step.got, step.want)
		}
	}
}

// testSplit tests SplitShard.
func testSplit(t *testing.T, ctx context.Context, store kv.NodeAdmin) {
	first, err := store.SplitShard(ctx, []byte("m"))
	if err != nil || first.Unchanged {
		t.Fatalf("the first split: %+v, %v", first, err)
	}
	unchanged := kv.ShardChange{Shard: first.Shard, Unchanged: true}
	if again, err := store.SplitShard(ctx, []byte("m")); err != nil || again != unchanged {
		t.Errorf("the shard at m is %v, and then %v, %v", first, again, err)
	}
	if next, err := store.SplitShard(ctx, []byte{0xff}); err != nil || next.Shard <= first.Shard {
		t.Errorf("after %v comes %v, %v", first, next, err)
	}
	if into, err := store.MergeShard(ctx, []byte{0xff}); err != nil || into != first {
		t.Errorf("the last shard is merged into %v, %v, not into %v", into, err, first)
	}
	if again, err := store.MergeShard(ctx, []byte{0xff}); err != nil || again != unchanged {
		t.Errorf("merged once more, it is %v, %v, not %v", again, err, first)
	}
	if _, err := store.MergeShard(ctx, nil); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("the first shard is merged: %v", err)
	}
	if _, err := store.SplitShard(ctx, nil); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("a shard begins at no key: %v", err)
	}
}

func addNode(ctx context.Context, store kv.NodeAdmin, name, peer string) error {
	_, err := store.AddNode(ctx, name, peer)
	return err
}

// mustNodes waits until there are want nodes, and returns them by ID.
func mustNodes(t *testing.T, ctx context.Context, store kv.Store, want int) []kv.NodeStatus {
	t.Helper()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for {
		status, err := store.Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if len(status.Nodes) == want {
			slices.SortFunc(status.Nodes, func(a, b kv.NodeStatus) int {
				return int(a.ID) - int(b.ID)
			})
			return status.Nodes
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			t.Fatalf("there are %d nodes, want %d: %+v", len(status.Nodes), want, status.Nodes)
		}
	}
}
