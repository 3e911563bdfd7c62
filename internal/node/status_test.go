package node

import (
	"fmt"
	"testing"
)

func TestStatusWithoutCopyHasAnsweredRevision(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 3, Cluster{Replicas: 1}, Config{Durability: DurabilityMemory})
	c.awaitAll()
	if c.put(0, "a", "1"); len(c.status(2).Shards) > 0 {
		t.Fatal("the last node has a copy")
	}
	if rev := c.put(2, "a", "2"); c.status(2).Revision != rev {
		t.Errorf("after a put at %d: %d", rev, c.status(2).Revision)
	}
	rev := c.put(0, "a", "3")
	if c.get(2, "a"); c.status(2).Revision != rev {
		t.Errorf("after a get at %d: %d", rev, c.status(2).Revision)
	}
}

// Tools that check all members skip one without an address for clients.
func TestStatusHasClientAddressOfNodeThatIsDown(t *testing.T) {
	t.Parallel()
	const address = "127.0.0.1:3379"
	c := planCluster(t, 3, Cluster{}, Config{Durability: DurabilityOS})
	c.configs[2].AdvertiseClient = address
	for i := range 3 {
		c.start(i)
	}
	knows := func() error {
		if last := c.status(0).Nodes[2]; last.Client != address {
			return fmt.Errorf("the last node is %+v", last)
		}
		return nil
	}
	c.await("a greeting", knows)
	c.stop(2)
	c.stop(0)
	c.start(0)
	if err := knows(); err != nil {
		t.Error(err)
	}
}
