package node

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// A node without a leader knows that a write did not happen, and where the other copies are.
func TestALeaderlessNodeSaysSo(t *testing.T) { virtual.Test(t, testALeaderlessNodeSaysSo) }

func testALeaderlessNodeSaysSo(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilitySync)
	for i := range 3 {
		c.awaitReady(i)
	}
	for i := range 3 {
		c.stop(i)
	}
	c.configs[0].RequestTimeout = time.Second
	c.start(0)
	for c.nodes[0].threads.get() == nil {
		runtime.Gosched() // they are about to start
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	// The read outlasts the first dials. A write that meets their failure has an unknown outcome.
	if _, err := c.nodes[0].Range(ctx, kv.RangeRequest{}); err == nil {
		t.Error("a read succeeds")
	}
	_, err := kv.Put(ctx, c.nodes[0], kv.PutRequest{Key: []byte("k")})
	if !errors.Is(err, kv.ErrNoLeader) {
		t.Errorf("put: %v", err)
	}
	c.await("the nodes of the map in the status", func() error {
		shards := c.status(0).Shards
		if len(shards) != 2 || len(shards[0].Nodes) != 3 || len(shards[1].Nodes) != 3 {
			return fmt.Errorf("it has %+v", shards)
		}
		return nil
	})
}

// The second of two nodes dies while it leaves. The first one tells that it still needs it.
func TestLeaderlessShardNamesItsLeavingVoter(t *testing.T) {
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 3}.Build()
	if err != nil {
		t.Fatal(err)
	}
	shards := []kv.ShardStatus{{ID: 0}, {ID: 1}}
	shards[1].Nodes = []kv.NodeID{2, 1}
	m.Annotate(shards)
	if got := fmt.Sprint(shards[0].Nodes, shards[1].Nodes); got != "[n1] [n1 n2]" {
		t.Errorf("the shards are on %s", got)
	}
}
