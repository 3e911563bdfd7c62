package node

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestFirstSettingsAreCorrected starts two of three nodes with a wrong address of the
// third. Neither has data, so nobody should have to remove a directory.
func TestFirstSettingsAreCorrected(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	c := planCluster(t, 3, Cluster{Shards: 1}, Config{Durability: DurabilityOS})
	right := c.configs[0].Cluster.Members
	wrong := slices.Clone(right)
	wrong[2].Peer = freeAddr(t)
	for i := range 2 {
		c.configs[i].Cluster.Members = wrong
		c.start(i)
	}
	for i := range 2 {
		c.await("n1 and n2 to meet", func() error {
			st, err := c.nodes[i].Status(t.Context())
			if err == nil && !strings.HasPrefix(st.Waiting, "n3 to start") {
				err = errors.New(st.Waiting)
			}
			return err
		})
	}
	for i := range 3 {
		c.stop(i)
		c.configs[i].Cluster.Members = right
		c.start(i)
	}
	c.awaitAll()
	c.put(0, "a", "1")
	c.checkStopped()
}

// TestReplacementFindsItsCluster replaces a lost node, first with a wrong token.
func TestReplacementFindsItsCluster(t *testing.T) {
	virtual.Test(t, testReplacementFindsItsCluster)
}

func testReplacementFindsItsCluster(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.put(0, "a", "1")
	c.stop(2)
	if err := os.RemoveAll(c.configs[2].Dir); err != nil {
		t.Fatal(err)
	}
	c.configs[2].Cluster.Token = "another"
	c.start(2)
	if why := awaitFailure(t, c.nodes[2]); !strings.Contains(why, "refuse this one") {
		t.Errorf("n3 ends with %s", why)
	}
	c.stop(2)
	c.configs[2].Cluster.Token = ""
	c.start(2)
	c.awaitReady(2)
	if got := c.get(2, "a"); got != "1" {
		t.Errorf("n3 reads %q", got)
	}
	c.checkStopped()
}
