package node

import (
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestTenantWithoutQuorum stops two of a tenant's nodes that the system shard can spare.
func TestTenantWithoutQuorum(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newClusterOf(t, 5, Cluster{}, Config{Durability: DurabilityMemory})
	for i := range c.nodes {
		c.awaitReady(i)
	}
	var id kv.ShardID
	var lost []kv.NodeID
	c.await("a tenant on other nodes than the system shard", func() error {
		id = addTenant(t, c.nodes[0], 0)
		m := c.nodes[0].shards.Map()
		lost = slices.DeleteFunc(slices.Clone(m.Shard(id).Nodes), func(n kv.NodeID) bool {
			return slices.Contains(m.System.Nodes[:3], n)
		})
		if len(lost) < 2 {
			return fmt.Errorf("it is on %v", m.Shard(id).Nodes)
		}
		return nil
	})
	left := map[*Node]kv.Tenant{}
	for i, n := range c.nodes {
		if slices.Contains(lost, n.self.ID) {
			c.stop(i)
		} else {
			left[n] = tenantOn(t, n, id)
		}
	}
	for n, tenant := range left {
		c.await("only the tenant to lack a leader", func() error {
			if all, own := n.Standing().Leader, tenant.Standing().Leader; all == 0 || own != 0 {
				return fmt.Errorf("the leaders are %v and %v", all, own)
			}
			return nil
		})
	}
}
