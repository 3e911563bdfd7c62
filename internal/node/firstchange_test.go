package node

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// A replacement that has never heard a lost founder can remove it, as the first change of all.
func TestReplacementRemovesLostFounder(t *testing.T) {
	virtual.Test(t, testReplacementRemovesLostFounder)
}

func testReplacementRemovesLostFounder(t *testing.T) {
	c := newClusterOf(t, 5, Cluster{Shards: 1, Replicas: 5}, Config{Durability: DurabilityOS})
	c.awaitAll()
	c.stop(4)
	c.startEmptyAsking(0, 1)
	c.awaitReady(0)
	c.await("the replacement to lead", func() error {
		for _, other := range c.nodes[:4] {
			if other.MoveLeader(t.Context(), 1) == nil {
				return nil
			}
		}
		return kv.ErrNotLeader
	})
	if err := c.nodes[0].RemoveNode(t.Context(), 5); err != nil {
		t.Error(err)
	}
}
