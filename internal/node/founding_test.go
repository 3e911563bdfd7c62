package node

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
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

// awaitMissing waits until a new directory has met all founders but some.
func (c *testCluster) awaitMissing(i int, names string) {
	c.t.Helper()
	c.await("the founders to meet", func() error {
		if waiting := c.status(i).Waiting; !strings.HasPrefix(waiting, names+" to start") {
			return errors.New("it waits for " + waiting)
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
		virtual.Run(t, name, func(t *testing.T) {
			c := planCluster(t, 4, Cluster{Shards: 1, Replicas: 3},
				Config{Durability: DurabilityOS})
			c.start(test.witness)
			c.start(0)
			c.awaitMissing(test.witness, fmt.Sprintf("n%d, n%d", test.late[0]+1, test.late[1]+1))
			c.startEmptyAsking(0, test.witness)
			for _, i := range test.late {
				c.startEmptyAsking(i, 0)
			}
			c.awaitAll()
			c.load(0, 20)
		})
	}
}

// TestLostNodesJoinRecoveredCluster: the lost nodes still have the settings of founders. n3 starts
// before the recovered node, so that it begins to found the old cluster. It stops when it finds
// the new one, and joins at its next start.
func TestLostNodesJoinRecoveredCluster(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testLostNodesJoinRecoveredCluster)
}

func testLostNodesJoinRecoveredCluster(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.load(0, 20)
	before := c.all(0)
	c.awaitApplied()
	for i := range c.nodes {
		c.stop(i)
	}
	if _, err := repair.Recover(c.configs[0].Dir); err != nil {
		t.Fatal(err)
	}
	c.startEmptyAsking(2, 0)
	c.start(0)
	c.awaitReady(0)
	awaitFailure(t, c.nodes[2])
	c.stop(2)
	c.start(2)
	c.awaitReady(2)
	c.startEmptyAsking(1, 0)
	c.awaitAll()
	for i := range c.nodes {
		c.awaitKeys(i, before)
	}
}

// TestEmptiedNodeFindsItsNewID: n3 has left and joined again, and then starts empty while the
// others are down. It runs under the ID that its settings give until it finds them.
func TestEmptiedNodeFindsItsNewID(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testEmptiedNodeFindsItsNewID)
}

func testEmptiedNodeFindsItsNewID(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	if err := c.nodes[0].RemoveNode(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	awaitFailure(t, c.nodes[2])
	c.await("n3 to be gone", func() error {
		if m := c.nodes[0].shards.Map(); !m.IsGone(3) {
			return fmt.Errorf("%+v", m.Nodes)
		}
		return nil
	})
	c.startEmptyAsking(2, 0)
	c.awaitAll()
	c.stop(0)
	c.stop(1)
	c.startEmptyAsking(2, 0)
	c.start(0)
	c.start(1)
	if text := awaitFailure(t, c.nodes[2]); !strings.Contains(text, "and it joins") {
		t.Errorf("n3 ends with %q", text)
	}
	c.stop(2)
	c.awaitReady(0)
	c.start(2)
	c.awaitAll()
}

// TestRestartedFounderStillFounds: n1 is restarted before it has its role. A member knows its
// directory by then, which is no reason to join.
func TestRestartedFounderStillFounds(t *testing.T) {
	t.Parallel()
	c := planCluster(t, 4, Cluster{Shards: 1, Replicas: 3}, Config{Durability: DurabilityOS})
	c.start(3)
	c.startEmptyAsking(0, 3)
	c.awaitMissing(3, "n2, n3")
	c.stop(0)
	for i := range 3 {
		c.start(i)
	}
	c.awaitRole(0, wire.RoleFounder)
}

// TestLostFounderJoins: a recovery has taken n1 as lost on a node that never met it. n1 may have
// voted all the same, and other emptied nodes would let it found again.
func TestLostFounderJoins(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testLostFounderJoins)
}

func testLostFounderJoins(t *testing.T) {
	c := planCluster(t, 5, Cluster{Shards: 1, Replicas: 5}, Config{Durability: DurabilityOS})
	for i := 1; i < 5; i++ {
		c.start(i)
	}
	c.awaitReady(4)
	c.load(4, 20)
	before := c.all(4)
	c.awaitApplied()
	for i := range c.nodes {
		c.stop(i)
	}
	c.recoverShards(4, repair.Loss{Nodes: []string{"n1", "n2", "n3", "n4"}})
	c.awaitReady(4)
	for i := range 2 { // n5 has met n2
		c.startEmptyAsking(i, 4)
		c.awaitReady(i)
		c.awaitKeys(i, before)
		if c.nodes[i].membership.role() != wire.RoleReplacement {
			t.Errorf("n%d has not joined", i+1)
		}
	}
}

// TestEmptiedMemberIsNoWitness: n2 has lost its record of n1 with its directory. It must not let n1
// found again, also after a restart at which it meets nobody.
func TestEmptiedMemberIsNoWitness(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.stop(0)
	c.startEmptyAsking(1)
	c.awaitRole(1, wire.RoleReplacement)
	c.stop(2)
	c.stop(1)
	c.start(1)
	c.startEmptyAsking(0)
	c.awaitRole(0, wire.RoleReplacement)
}
