package node

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// The counts of keys pass to another thread at a split, and back at a merge, while keys are
// created and counted.
func TestCountsPassBetweenThreads(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 1, Cluster{Shards: 1}, Config{Durability: DurabilityMemory, Workers: 2})
	c.awaitReady(0)
	n, keys := c.nodes[0], int64(0)
	create := func() {
		key := fmt.Appendf(nil, "%d-%d", keys%10, keys)
		_, err := kv.Put(t.Context(), n, kv.PutRequest{Key: key})
		keys++
		all, failed := n.Range(t.Context(), kv.RangeRequest{CountOnly: true})
		if err != nil || failed != nil || all.Count != keys {
			t.Errorf("%d keys, counted as %d: %v, %v", keys, all.Count, err, failed)
		}
	}
	for range 300 {
		create()
	}
	changing, done := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for changing.Err() == nil && !t.Failed() && keys < 20_000 {
			create()
		}
		create()
	})
	defer writer.Wait()
	defer done()
	if _, err := n.SplitShard(t.Context(), []byte("5")); err != nil {
		t.Fatal(err)
	}
	if _, err := n.MergeShard(t.Context(), []byte("5")); err != nil {
		t.Fatal(err)
	}
}
