package node

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// restartAt restarts a node at another address, and waits until it serves.
func (c *testCluster) restartAt(i int, address string) {
	c.t.Helper()
	c.stop(i)
	c.configs[i].Listen = address
	c.start(i)
	c.awaitAll()
	c.put(i, "a", address)
}

// The first map lists no nodes, and the settings of the others keep the old address.
func TestFounderRestartsAtAnotherAddress(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.restartAt(2, freeAddr(t))
}

// The first node that restarts finds nobody at the addresses of the map, so the others have to
// look for it at its new one.
func TestAllAddressesChangeBeforeRestarts(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	var addresses []string
	for i, n := range c.nodes {
		c.await("the node to announce its address", func() error {
			if !n.mapKeeper.announced.Load() {
				return errors.New("it has not")
			}
			return nil
		})
		addresses = append(addresses, freeAddr(t))
		if err := c.nodes[0].MoveNode(t.Context(), kv.NodeID(i+1), addresses[i]); err != nil {
			t.Fatal(err)
		}
	}
	c.await("n1 to store the map", func() error {
		m, err := keptMap(c.nodes[0].engine)
		if err != nil || m == nil || m.Node(3).Peer != addresses[2] {
			return errors.Join(err, errors.New("it has not"))
		}
		return nil
	})
	for i, address := range addresses {
		c.restartAt(i, address)
	}
}
