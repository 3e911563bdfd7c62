package node

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// empty stops some nodes, and deletes their directories.
func (c *testCluster) empty(nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		c.stop(i)
		if err := os.RemoveAll(c.configs[i].Dir); err != nil {
			c.t.Fatal(err)
		}
	}
}

// Two of three nodes come back empty and begin the cluster anew, in which n3 gets the ID of n2.
// Then n2 starts, with the only replica. A node that n2 has never heard of must stop too.
func TestLaterSideOfForkStops(t *testing.T) { virtual.Test(t, testLaterSideOfForkStops) }

func testLaterSideOfForkStops(t *testing.T) {
	c, _ := newListedCluster(t)
	c.stop(1)
	c.empty(0, 2)
	c.start(0)
	c.start(2)
	unknown := c.join("n4")
	c.awaitReady(2)
	c.awaitReady(unknown)
	c.start(1)
	for _, i := range []int{0, 2, unknown} {
		if text := awaitFailure(t, c.nodes[i]); !strings.Contains(text, "began the cluster anew") {
			t.Errorf("n%d ends with %q", i+1, text)
		}
		_, err := kv.Put(t.Context(), c.nodes[i], kv.PutRequest{Key: []byte("a")})
		if !errors.Is(err, kv.ErrStopped) {
			t.Errorf("a put on n%d: %v", i+1, err)
		}
		c.stop(i)
		refused(t, c.configs[i], kv.ErrInvalid, datadir.ForkProblem)
	}
	c.stop(1) // reports a failure of the node
}

// The founders were drained to n4, and get new disks. One of them hears n4 before the others start.
func TestEmptiedFoundersReturnToTheirCluster(t *testing.T) {
	virtual.Test(t, testEmptiedFoundersReturnToTheirCluster)
}

func testEmptiedFoundersReturnToTheirCluster(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.put(0, "a", "1")
	last := c.join("n4")
	c.awaitAll()
	for i := range 3 {
		if _, err := c.nodes[last].DrainNode(t.Context(), kv.NodeID(i+1), true); err != nil {
			t.Fatal(err)
		}
	}
	c.awaitCopies(1)
	c.empty(0, 1, 2)
	for i := range 3 {
		c.start(i)
		c.awaitReady(i)
		if got := c.get(i, "a"); got != "1" || c.status(i).Founding != c.status(last).Founding {
			t.Errorf("n%d reads %q in the founding %v", i+1, got, c.status(i).Founding)
		}
	}
}

// A second cluster with the same names and token gets the address of a dead node of the first.
func TestClustersFromOneTemplateStayApart(t *testing.T) {
	virtual.Test(t, testClustersFromOneTemplateStayApart)
}

func testClustersFromOneTemplateStayApart(t *testing.T) {
	template, base := Cluster{Shards: 1, Token: "same"}, Config{Durability: DurabilityOS}
	first, second := newClusterOf(t, 3, template, base), planCluster(t, 3, template, base)
	first.awaitAll()
	first.stop(2)
	second.configs[2].Listen = first.configs[2].Listen
	second.configs[2].Cluster.Members[2].Peer = first.configs[2].Listen // all share the slice
	second.start(2)
	first.await("the first cluster to dial it", func() error {
		if len(first.nodes[0].membership.refusals()) == 0 {
			return errors.New("it is not refused")
		}
		return nil
	})
	second.start(0)
	second.start(1)
	second.awaitAll()
	first.put(0, "a", "first")
	second.put(2, "a", "second")
	if a, b := first.get(1, "a"), second.get(1, "a"); a != "first" || b != "second" {
		t.Errorf("the clusters have %q and %q", a, b)
	}
	a, b := first.status(0), second.status(2)
	if a.Cluster != b.Cluster || a.Founding == b.Founding {
		t.Errorf("the IDs are %v %v and %v %v", a.Cluster, a.Founding, b.Cluster, b.Founding)
	}
}

// A node with etcd's initial-cluster-state existing joins only as a member that was added.
func TestRemovedMemberStaysOut(t *testing.T) { virtual.Test(t, testRemovedMemberStaysOut) }

func testRemovedMemberStaysOut(t *testing.T) {
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	i := c.planJoin("n2")
	cfg := &c.configs[i]
	cfg.Cluster = Cluster{
		MustExist: true, Members: []Member{{"n1", c.configs[0].Listen}, {"n2", cfg.Listen}},
	}
	id, err := c.nodes[0].AddNode(t.Context(), "", cfg.Listen)
	if err != nil {
		t.Fatal(err)
	}
	c.start(i)
	c.awaitAll()
	if err := c.nodes[0].RemoveNode(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	awaitFailure(t, c.nodes[i])
	c.empty(i)
	if c.nodes[i], err = Start(*cfg); !strings.Contains(fmt.Sprint(err), "It was removed") {
		t.Errorf("it starts with %v", err)
	}
	if nodes := c.status(0).Nodes; len(nodes) != 1 {
		t.Errorf("the nodes are %+v", nodes)
	}
}
