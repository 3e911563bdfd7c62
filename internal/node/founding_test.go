package node

import (
	"fmt"
	"os"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// startEmptyAsking starts a node with an empty directory. It asks some nodes to let it join, and
// may found the cluster instead.
func (c *testCluster) startEmptyAsking(i int, asked ...int) {
	c.t.Helper()
	c.stop(i)
	if err := os.RemoveAll(c.configs[i].Dir); err != nil {
		c.t.Fatal(err)
	}
	cl := &c.configs[i].Cluster
	cl.Join, cl.MayFound = nil, true
	for _, other := range asked {
		cl.Join = append(cl.Join, c.configs[other].Listen)
	}
	c.start(i)
}

// awaitKnown waits until a node has a directory of another one on record.
func (c *testCluster) awaitKnown(i int, other kv.NodeID) {
	c.t.Helper()
	c.await("a greeting", func() error {
		if recorded := c.nodes[i].membership.state().recorded; recorded[other] == 0 {
			return fmt.Errorf("n%d knows only %v", i+1, recorded)
		}
		return nil
	})
}

// TestFounderEmptiedBeforeFounding: n1 loses its directory while it waits for other founders.
// They must not join it, since they are needed to found the shards.
func TestFounderEmptiedBeforeFounding(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		witness int
		late    []int
	}{
		"a founder knows it":             {1, []int{2, 3}},
		"a node without shards knows it": {3, []int{1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := planCluster(t, 4, Cluster{Shards: 1, Replicas: 3},
				Config{Durability: DurabilityOS})
			c.start(test.witness)
			c.start(0)
			c.awaitKnown(test.witness, 1)
			c.startEmptyAsking(0, test.witness)
			c.awaitRole(0, wire.RoleReplacement)
			for _, i := range test.late {
				c.startEmptyAsking(i, 0)
			}
			c.awaitAll()
			c.load(0, 20)
		})
	}
}
