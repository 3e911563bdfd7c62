package node

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// A cluster that was founded with two shards commits contending transactions in batches.
func TestContendingTxnsAreBatched(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 2, DurabilityMemory)
	c.awaitReady(0)
	n, last := c.nodes[0], []byte{0xff}
	both := kv.TxnRequest{Success: []kv.Op{
		{Put: &kv.PutRequest{Key: []byte("a")}}, {Put: &kv.PutRequest{Key: last}},
	}}
	var done atomic.Int64
	end := time.Now().Add(time.Minute)
	for sum(gather(t, n)["miruvor_cross_shard_txns_batched_total"]) == 0 {
		if time.Now().After(end) || t.Failed() {
			t.Fatalf("none of %d transactions was in a batch", done.Load())
		}
		var clients sync.WaitGroup
		for range 32 {
			clients.Go(func() {
				if _, err := n.Txn(t.Context(), both); err != nil {
					t.Error(err)
				}
				done.Add(1)
			})
		}
		clients.Wait()
	}
	got, err := n.Range(t.Context(), kv.RangeRequest{Range: kv.PointRange(last)})
	if err != nil || len(got.KVs) != 1 || got.KVs[0].Version != done.Load() {
		t.Errorf("after %d transactions: %+v, %v", done.Load(), got.KVs, err)
	}
}
