package node

import (
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestReadyWithShardsOfSplits: a node that returns empty is ready only with all its shards, also
// those that its first map does not have. Operators restart the next node then.
func TestReadyWithShardsOfSplits(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ nodes, emptied int }{
		"with the system shard": {3, 0}, "without it": {4, 3},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			c := newClusterOf(t, test.nodes, Cluster{Shards: 2, Replicas: 3}, Config{
				Durability: DurabilityMemory, SnapshotRate: 1 << 20,
			})
			c.awaitAll()
			for i := range 3 {
				key := fmt.Appendf(nil, "\xf0%d", i)
				c.put(1, string(key), string(make([]byte, 512<<10)))
				if _, err := c.nodes[1].SplitShard(t.Context(), key); err != nil {
					t.Fatal(err)
				}
			}
			c.stop(test.emptied)
			before := c.nodes[1].shards.Map()
			c.start(test.emptied)
			c.awaitReady(test.emptied)
			st := c.status(test.emptied)
			// The balance may move shards meanwhile.
			after := c.nodes[1].shards.Map().ByID()
			for _, s := range before.ShardsOn(st.Node) {
				isFull := func(r kv.ShardStatus) bool { return r.ID == s.ID && !r.Joining }
				stays := slices.Equal(after[s.ID].Nodes, s.Nodes)
				if stays && !slices.ContainsFunc(st.Shards, isFull) {
					t.Errorf("it is ready without a full copy of shard %v", s.ID)
				}
			}
		})
	}
}
