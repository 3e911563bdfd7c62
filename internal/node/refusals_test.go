package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// awaitFailure waits for the failure of a node, and returns it.
func awaitFailure(t testing.TB, n *Node) string {
	t.Helper()
	select {
	case err := <-n.Failed():
		return err.Error()
	case <-time.After(patience):
		t.Fatal("the node goes on")
	}
	return ""
}

// startBeside starts a node that is no part of c.
func (c *testCluster) startBeside(cfg Config) *Node {
	c.t.Helper()
	n, err := Start(cfg)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		if err := n.Stop(c.t.Context()); err != nil {
			c.t.Error(err)
		}
	})
	return n
}

// awaitRefusal starts a node, and returns why it ends: in Start, or later if answers are slow.
func (c *testCluster) awaitRefusal(cfg Config) string {
	c.t.Helper()
	n, err := Start(cfg)
	if err != nil {
		return err.Error()
	}
	defer n.Stop(c.t.Context())
	return awaitFailure(c.t, n)
}

// TestFourthNodeIsRefused starts a node whose members are the cluster's and itself.
func TestFourthNodeIsRefused(t *testing.T) { virtual.Test(t, testFourthNodeIsRefused) }

func testFourthNodeIsRefused(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	cfg := c.configs[0]
	cfg.Name, cfg.Dir, cfg.Listen = "n4", filepath.Join(t.TempDir(), "n4"), freeAddr(t)
	cfg.Cluster.Members = append(append([]Member{}, cfg.Cluster.Members...),
		Member{Name: "n4", Peer: cfg.Listen})
	why := c.awaitRefusal(cfg)
	if !strings.Contains(why, "whose members are "+c.configs[0].Cluster.listMembers()+".") {
		t.Errorf("it ends with %s", why)
	}
	if nodes := c.status(0).Nodes; len(nodes) != 3 {
		t.Errorf("the nodes are %+v", nodes)
	}
}

// TestNameThatIsTaken starts a second n1 elsewhere, as a copied file of settings does.
// It must not take the place of the first, whose data would be given up for lost.
func TestNameThatIsTaken(t *testing.T) { virtual.Test(t, testNameThatIsTaken) }

func testNameThatIsTaken(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.load(0, 10)
	cfg := c.configs[0]
	cfg.AdvertisePeer = cfg.Listen
	cfg.Dir, cfg.Listen = filepath.Join(t.TempDir(), "n1"), freeAddr(t)
	n := c.startBeside(cfg)
	if why := awaitFailure(t, n); !strings.Contains(why, "the name n1 is taken") {
		t.Errorf("it ends with %s", why)
	}
	select {
	case err := <-c.nodes[0].Failed():
		t.Fatalf("the first n1 ends: %v", err)
	default:
	}
	c.awaitReady(0)
	c.load(0, 10)
	if self := c.replicaOn(1, 1, 1); self.ID != 1 {
		t.Errorf("n1 has the replica %+v, want its first", self)
	}
}

// TestCopyOfRunningNode starts a copy of n1's directory with the same settings, as a cloned machine
// does. It stops, also if the peers that refuse it are no majority.
func TestCopyOfRunningNode(t *testing.T) { virtual.Test(t, testCopyOfRunningNode) }

func testCopyOfRunningNode(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.stop(0)
	cfg := c.configs[0]
	cfg.Dir, cfg.Listen, cfg.AdvertisePeer = t.TempDir(), freeAddr(t), cfg.Listen
	if err := os.CopyFS(cfg.Dir, os.DirFS(c.configs[0].Dir)); err != nil {
		t.Fatal(err)
	}
	c.start(0)
	c.stop(2)
	c.awaitReady(0)
	c.load(0, 10)
	if why := awaitFailure(t, c.startBeside(cfg)); !strings.Contains(why, "n1 runs twice") {
		t.Errorf("it ends with %s", why)
	}
	c.load(0, 10)
}

// A node that was down may miss the map in which it is leaving, and get the one without it.
func TestNodeFindsItselfGone(t *testing.T) { virtual.Test(t, testNodeFindsItselfGone) }

func testNodeFindsItselfGone(t *testing.T) {
	c := newTestCluster(t, 2, 1, DurabilityOS)
	c.awaitAll()
	c.stop(0)
	m := c.nodes[1].namedMap()
	leaving, err := m.Leave(2, placement.NewReports([]kv.StatusAnswer{{Node: 1}, {Node: 2}}))
	if err != nil {
		t.Fatal(err)
	}
	gone, err := leaving.Remove(2)
	if err != nil {
		t.Fatal(err)
	}
	c.nodes[1].shards.Offer(&gone)
	if why := awaitFailure(t, c.nodes[1]); why != lifecycle.ErrLeft.Error() {
		t.Errorf("it ends with %q", why)
	}
}
