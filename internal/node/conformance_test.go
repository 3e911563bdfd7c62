package node

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/kvtest"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestConformance checks that clusters behave as kv.Store promises, through a node that
// leads few shards or none.
func TestConformance(t *testing.T) {
	t.Parallel()
	splits := kvtest.Splits()
	for _, test := range []struct {
		name    string
		size    int
		cluster Cluster
	}{
		{"one_node", 1, Cluster{}},
		{"three_nodes_many_shards", 3, Cluster{Shards: len(splits) + 1, SplitAt: splits}},
	} {
		t.Run(test.name, func(t *testing.T) {
			if test.size > 1 {
				suite.SkipUnlessLong(t)
			}
			c := newClusterOf(t, test.size, test.cluster, Config{
				Durability: DurabilityMemory, Version: "test", AdvertiseClient: "127.0.0.1:2379",
				hooks: steady,
			})
			for i := range c.nodes {
				c.awaitReady(i)
			}
			last := c.nodes[len(c.nodes)-1]
			kvtest.Run(t, func(*testing.T) kv.Store { return last })
		})
	}
}
