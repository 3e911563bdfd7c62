package node

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
)

func TestCallOffOfMergedShardIsTooLate(t *testing.T) {
	t.Parallel()
	n := startAlone(t, vfs.NewMem())
	shard, err := n.SplitShard(t.Context(), []byte("m"))
	if err == nil {
		_, err = n.MergeShard(t.Context(), []byte("m"))
	}
	if err != nil {
		t.Error(err)
	}
	err = n.awaitCalledOff(t.Context(), shard)
	if !errors.Is(err, kv.ErrConflict) || !strings.Contains(err.Error(), "too late") {
		t.Errorf("the merge is called off: %v", err)
	}
	if err := n.Stop(context.WithoutCancel(t.Context())); err != nil {
		t.Error(err)
	}
}

// A command that repeats its request must learn that the merge is called off, and stop.
func TestMergeIsRefusedWhileCalledOff(t *testing.T) {
	t.Parallel()
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 2, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	m.Shards[1].Merge = &placement.Merge{Into: m.Shards[0].ID, Number: 1, CalledOff: true}
	if _, err := requestMerge(&m, m.Shards[1].Range.Start); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("the merge is asked for again: %v", err)
	}
}

func TestLeaderTellsNodesWithoutReplica(t *testing.T) {
	t.Parallel()
	m, err := placement.Layout{Nodes: []kv.NodeID{1, 2}, Shards: 1, Replicas: 2}.Build()
	if err != nil {
		t.Fatal(err)
	}
	shards := []kv.ShardStatus{
		{ID: 0, Replicas: []kv.ReplicaStatus{{Node: 1}, {Node: 2}}},
		{ID: 1, Replicas: []kv.ReplicaStatus{{Node: 1}}},
	}
	if tellNodes(&m, shards); shards[0].Nodes != nil || len(shards[1].Nodes) != 2 {
		t.Errorf("the nodes are %v and %v", shards[0].Nodes, shards[1].Nodes)
	}
}
