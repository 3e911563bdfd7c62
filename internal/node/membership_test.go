package node

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// TestSlowGreetingDelaysNobody: while nodes store a new peer, which takes a flush, they go on
// reading messages and ticking their workers.
func TestSlowGreetingDelaysNobody(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	for _, n := range c.nodes {
		n.membership.mu.Lock()
		defer n.membership.mu.Unlock()
	}
	// All nodes greet each other before this lease ends.
	lease, err := c.nodes[0].LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 3})
	if err == nil {
		_, err = kv.Put(t.Context(), c.nodes[0], kv.PutRequest{
			Key: []byte("a"), Value: []byte("1"), Lease: lease.ID,
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	for i := range c.nodes {
		c.await("the lease to end", func() error {
			if c.get(i, "a") != "" {
				return errors.New("its key is still there")
			}
			return nil
		})
	}
}
