package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// join plans and starts a node that joins the cluster, and returns its index.
func (c *testCluster) join(name string) int {
	c.t.Helper()
	i := c.planJoin(name)
	c.start(i)
	return i
}

func (c *testCluster) planJoin(name string) int {
	c.t.Helper()
	first := c.configs[0]
	cfg := first
	cfg.Name, cfg.Dir = name, filepath.Join(filepath.Dir(first.Dir), name)
	cfg.Listen = freeAddr(c.t)
	cfg.Cluster = Cluster{Replicas: first.Cluster.Replicas, Join: []string{first.Listen}}
	c.configs, c.nodes = append(c.configs, cfg), append(c.nodes, nil)
	return len(c.nodes) - 1
}

// TestOneNodeBecomesThree: two nodes join while others write, and get copies of
// everything. Later starts need no address to join at.
func TestOneNodeBecomesThree(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testOneNodeBecomesThree)
}

func testOneNodeBecomesThree(t *testing.T) {
	c := newClusterOf(t, 1, Cluster{Shards: 2, Replicas: 3}, Config{Durability: DurabilityOS})
	c.awaitReady(0)
	c.load(0, 200)
	c.join("n2")
	c.load(0, 100)
	c.join("n3")
	c.awaitAll()
	c.load(2, 100)
	c.awaitCopies(3)
	c.sameEverywhere()
	for i := range c.nodes {
		c.stop(i)
		c.configs[i].Cluster.Join = nil
	}
	for i := range c.nodes {
		c.start(i)
	}
	c.awaitAll()
	c.load(1, 50)
	c.sameEverywhere()
	c.checkStopped()
}

// TestJoinedNodeKeepsNumberOfReplicas: the setting of a node that has joined counts only once
// all nodes have it.
func TestJoinedNodeKeepsNumberOfReplicas(t *testing.T) {
	virtual.Test(t, testJoinedNodeKeepsNumberOfReplicas)
}

func testJoinedNodeKeepsNumberOfReplicas(t *testing.T) {
	c := newClusterOf(t, 1, Cluster{Shards: 1, Replicas: 1}, Config{Durability: DurabilityOS})
	c.awaitReady(0)
	c.configs[0].Cluster.Replicas = 3 // for n2, and for the next start of n1
	n2 := c.nodes[c.join("n2")]
	c.awaitAll()
	id, err := n2.AddNode(t.Context(), "n3", freeAddr(t))
	if nodes := n2.shards.Map().Shards[0].Nodes; err != nil || len(nodes) != 1 {
		t.Fatalf("the shard is on %v, %v", nodes, err)
	}
	if err := n2.RemoveNode(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	c.stop(0)
	c.start(0)
	c.awaitShares("a second copy", func(copies, _ []int) bool { return copies[1] == 1 })
}

// awaitCopies waits until the leaders of all shards report so many voters.
func (c *testCluster) awaitCopies(want int) {
	c.t.Helper()
	c.await(fmt.Sprintf("%d copies", want), func() error {
		for _, n := range c.nodes {
			if n == nil {
				continue
			}
			st, err := n.Status(c.t.Context())
			if err != nil {
				return err
			}
			for _, s := range st.Shards {
				if s.Leader == st.Node && len(s.Replicas) != want {
					return fmt.Errorf("shard %v has %d", s.ID, len(s.Replicas))
				}
			}
		}
		return nil
	})
}

// TestNodesLeave: two of five nodes leave, one of them the leader. Others take their
// copies over, and they stop, before any of their clients gets an error.
func TestNodesLeave(t *testing.T) { virtual.Test(t, testNodesLeave) }

func testNodesLeave(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newTestCluster(t, 3, 2, DurabilityOS)
	c.awaitAll()
	c.load(0, 100)
	c.join("n4")
	c.join("n5")
	c.awaitAll()
	for _, gone := range []int{0, 3} {
		id := c.nodes[gone].membership.self.ID
		if err := c.nodes[1].RemoveNode(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		if text := c.loadUntilFailed(gone); !strings.Contains(text, "has left the cluster") {
			t.Errorf("%v ends with %q", id, text)
		}
		c.stop(gone)
		c.load(1, 50)
	}
	c.nodes = []*Node{c.nodes[1], c.nodes[2], c.nodes[4]}
	c.configs = []Config{c.configs[1], c.configs[2], c.configs[4]}
	c.awaitCopies(3)
	c.await("the others to forget those that have left", func() error {
		st, err := c.nodes[0].Status(t.Context())
		if err == nil && len(st.Nodes) != 3 {
			err = fmt.Errorf("the nodes are %+v", st.Nodes)
		}
		return err
	})
	c.load(2, 50)
	c.sameEverywhere()
	c.checkStopped()
}

// After the removal of a node, all others may get shards at the same time. Load balancers and
// etcd's clients must go on using them.
func TestNodeStaysReadyWhileItGetsShards(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 2, DurabilityOS)
	c.awaitAll()
	n, shards := c.nodes[0], c.status(0).Shards
	shards[1].Joining = true
	for _, here := range [][]kv.ShardStatus{shards, shards[:2]} {
		if r := n.readiness(here); r.Waiting != "" || r.Joining {
			t.Errorf("a node that had all its shards waits for %q", r.Waiting)
		}
	}
	c.stop(0) // or a status round may set hadReplicas again
	n.hadReplicas.Store(false)
	if !n.readiness(shards).Joining {
		t.Error("a node that has just started does not wait for its shards")
	}
	only := map[kv.NodeID]bool{n.self.ID: true}
	if n.nodeStatus(only, only)[0].IsLearner() || !n.nodeStatus(only, nil)[0].IsLearner() {
		t.Error("a joining node must be a learner until it has a shard, and no longer")
	}
}

// helloOf returns the hello of another node of n's cluster.
func (n *Node) helloOf(peer wire.Node) *wire.Hello {
	own := n.membership.state()
	return &wire.Hello{
		Cluster: own.Cluster, Founding: own.Founding.Encode(), Node: peer, Formats: peerFormats,
	}
}

// TestNewcomersAreMet: a node without a copy of the system shard learns of others that have
// joined as soon as they greet it, also without an announcement of the map. It asks for newer
// maps by itself, but only every three seconds, and refuses them until then.
func TestNewcomersAreMet(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	// From slowSince on, n4's clock is so slow that its next poll comes too late for the test.
	var slowSince atomic.Int64
	fourth := c.planJoin("n4")
	c.configs[fourth].hooks.clock = func() wire.Instant {
		now, since := readClock(), wire.Instant(slowSince.Load())
		if since == 0 || now < since {
			return now
		}
		return since + (now-since)/30
	}
	c.start(fourth)
	n := c.nodes[fourth]
	c.awaitAll()
	// After this one n4 ignores announcements, as if the leader had a version that makes none.
	handler{n}.Receive(1, []wire.Message{{Request: &wire.Request{Maintenance: wire.Maintenance{
		Map: &wire.MapRequest{Known: math.MaxUint64, Announce: true},
	}}}})
	slowSince.Store(int64(readClock()) + int64(time.Second))
	defer slowSince.Store(0)
	for i := range 6 {
		peer := wire.Node{Name: fmt.Sprintf("n%d", 5+i), Peer: freeAddr(t), Incarnation: 1}
		var err error
		if peer.ID, err = c.nodes[0].AddNode(t.Context(), peer.Name, peer.Peer); err != nil {
			t.Fatal(err)
		}
		c.await("n4 to learn of "+peer.Name, func() error {
			if err := (handler{n}).Hello(n.helloOf(peer)); err != nil {
				return err
			}
			if n.shards.Map().Node(peer.ID) == nil {
				return errors.New("it is not in the map")
			}
			return nil
		})
	}
}

// TestRemovedWhileDown: a node is removed while it is down. It returns with the map from
// before, learns that it has left, and ends.
func TestRemovedWhileDown(t *testing.T) { virtual.Test(t, testRemovedWhileDown) }

func testRemovedWhileDown(t *testing.T) {
	c := newTestCluster(t, 3, 2, DurabilityOS)
	c.awaitAll()
	gone := c.join("n4")
	c.awaitAll()
	id := c.nodes[gone].membership.self.ID
	c.stop(gone)
	if err := c.nodes[1].RemoveNode(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	c.start(gone)
	if text := awaitFailure(t, c.nodes[gone]); !strings.Contains(text, "left the cluster") {
		t.Errorf("it ends with %q", text)
	}
}

// A founder returns with the first map, and none of the nodes in it runs. It finds the shards by
// asking the other founders.
func TestFounderFindsMovedShards(t *testing.T) { virtual.Test(t, testFounderFindsMovedShards) }

func testFounderFindsMovedShards(t *testing.T) {
	c := newClusterOf(t, 3, Cluster{Shards: 1, Replicas: 1}, Config{Durability: DurabilityOS})
	c.awaitAll()
	c.put(0, "k", "v")
	c.stop(2)
	if _, err := c.nodes[1].DrainNode(t.Context(), 1, true); err != nil {
		t.Fatal(err)
	}
	c.await("n1 to have no shards", func() error {
		if left := c.status(0).Shards; len(left) > 0 {
			return fmt.Errorf("it has %+v", left)
		}
		return nil
	})
	c.stop(0)
	c.start(2)
	c.awaitReady(2)
	if got := c.get(2, "k"); got != "v" {
		t.Errorf("n3 reads %q", got)
	}
}

// TestDrain: a drained node loses its shards and stays a member, and gets some again after
// that.
func TestDrain(t *testing.T) { virtual.Test(t, testDrain) }

func testDrain(t *testing.T) {
	c := newTestCluster(t, 3, 2, DurabilityOS)
	c.awaitAll()
	c.join("n4")
	c.awaitAll()
	copies := func() (n int) {
		for _, s := range c.status(0).Shards {
			for _, r := range s.Replicas {
				if r.Node == 3 {
					n++
				}
			}
		}
		return n + len(c.status(2).Shards)
	}
	if _, err := c.nodes[1].DrainNode(t.Context(), 3, true); err != nil {
		t.Fatal(err)
	}
	c.await("n3 to have no shards", func() error {
		if n := copies(); n > 0 {
			return fmt.Errorf("%d copies are left", n)
		}
		return nil
	})
	if _, err := kv.Put(t.Context(), c.nodes[2], kv.PutRequest{Key: []byte("k")}); err != nil {
		t.Errorf("a put through the drained node: %v", err)
	}
	if _, err := c.nodes[2].DrainNode(t.Context(), 3, false); err != nil {
		t.Fatal(err)
	}
	if err := c.nodes[0].RemoveNode(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	<-c.nodes[1].Failed()
	c.await("n3 to take over shards", func() error {
		if copies() == 0 {
			return errors.New("it has none")
		}
		return nil
	})
}

// A node without a copy of the system shard gets a new map a moment later. It must not
// answer by its old one, in which there is nothing to undo, no such node and no such shard.
func TestChangesBuildOnThoseOfOtherNodes(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 2, Cluster{Shards: 1, Replicas: 1},
		Config{Durability: DurabilityMemory, hooks: steady})
	c.awaitAll()
	ctx, first, second := t.Context(), c.nodes[0], c.nodes[1]
	_, drainErr := first.DrainNode(ctx, 2, true)
	unchanged, err := second.DrainNode(ctx, 2, false)
	if unchanged {
		t.Error("there is nothing to undo")
	}
	err = errors.Join(drainErr, err, first.RefreshMap(ctx))
	if err != nil || first.shards.Map().Node(2).State != placement.NodeMember {
		t.Errorf("after the undo of a drain: %+v, %v", first.shards.Map().Node(2), err)
	}
	split, err := first.SplitShard(ctx, []byte("m"))
	if err == nil {
		_, err = second.MoveShard(ctx, kv.ShardMove{Shard: split.Shard, From: 1, To: 1})
	}
	// n1 has a copy already or, after a move for balance, none.
	if err == nil || !strings.Contains(err.Error(), "copy of shard 2") {
		t.Errorf("a move of a new shard from n1 to n1: %v", err)
	}
	id, err := first.AddNode(ctx, "n3", freeAddr(t))
	if err = errors.Join(err, second.RemoveNode(ctx, id)); err != nil {
		t.Errorf("the removal of a new node: %v", err)
	}
}

// TestRemovedWhileCutOff: a node is removed and forgotten before it hears of that, as if
// the network had cut it off. It ends when the others refuse it.
func TestRemovedWhileCutOff(t *testing.T) { virtual.Test(t, testRemovedWhileCutOff) }

func testRemovedWhileCutOff(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	n := c.nodes[c.join("n4")]
	c.awaitAll()
	id := n.membership.self.ID
	for _, change := range []func(*placement.Map) (placement.Map, error){
		func(m *placement.Map) (placement.Map, error) {
			return m.Leave(id, placement.NewReports(nil))
		},
		func(m *placement.Map) (placement.Map, error) {
			if m.IsGone(id) { // on a slow machine, finishLeaving comes first
				return *m, nil
			}
			return m.Remove(id)
		},
	} {
		if err := c.nodes[0].changeMap(t.Context(), change); err != nil {
			t.Fatal(err)
		}
	}
	if text := awaitFailure(t, n); !strings.Contains(text, "has left the cluster") {
		t.Errorf("it ends with %q", text)
	}
}

// loadUntilFailed puts keys through a node until that fails, and returns the failure.
func (c *testCluster) loadUntilFailed(i int) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	for {
		select {
		case err := <-c.nodes[i].Failed():
			return err.Error()
		default:
		}
		_, err := kv.Put(ctx, c.nodes[i], kv.PutRequest{Key: []byte("k"), Value: []byte("v")})
		if err != nil {
			c.t.Fatalf("put on node %d, which leaves: %v", i, err)
		}
	}
}

// TestWrongTurnsOfJoining: wrong ways to join and leave are refused, with advice.
func TestWrongTurnsOfJoining(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitReady(0)
	at := c.configs[0].Listen
	if err := c.nodes[0].RemoveNode(t.Context(), 1); err == nil ||
		!strings.Contains(err.Error(), "last") {
		t.Errorf("the last node leaves: %v", err)
	}
	if err := c.nodes[0].RemoveNode(t.Context(), 7); err == nil {
		t.Error("an unknown node leaves")
	}
	if _, err := c.nodes[0].AddNode(t.Context(), "n1", freeAddr(t)); err == nil {
		t.Error("a name is given twice")
	}
	if _, err := c.nodes[0].AddNode(t.Context(), "n9", at); err == nil {
		t.Error("an address is given twice")
	}
	_, err := c.nodes[0].AddNode(t.Context(), "x y/z", freeAddr(t))
	if !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("a name that no node can start with: %v", err)
	}
	id, err := c.nodes[0].AddNode(t.Context(), "", "127.0.0.1:13999")
	if err != nil || id != 2 {
		t.Errorf("a node without a name gets %v, %v", id, err)
	}
	if err := c.nodes[0].RemoveNode(t.Context(), 1); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("the only node that runs leaves: %v", err)
	}
}

// TestFoundedAgain: the first node of a cluster that has grown loses its directory, and
// is started as it was at first. It must not continue as an empty cluster.
func TestFoundedAgain(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitReady(0)
	c.load(0, 20)
	c.join("n2")
	c.join("n3")
	c.awaitAll()
	c.awaitCopies(3)
	c.stop(0)
	if err := os.RemoveAll(c.configs[0].Dir); err != nil {
		t.Fatal(err)
	}
	c.start(0)
	if text := awaitFailure(t, c.nodes[0]); !strings.Contains(text, "--join") {
		t.Errorf("it ends with %q", text)
	}
	c.stop(0)
	if err := os.RemoveAll(c.configs[0].Dir); err != nil {
		t.Fatal(err)
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	// It may found the cluster again, but only if none of the others answers.
	c.configs[0].Cluster.Join = []string{silent.Addr().String(), c.configs[1].Listen}
	c.configs[0].Cluster.MayFound = true
	c.start(0)
	c.awaitAll()
	if id := c.nodes[0].membership.self.ID; id != kv.NodeID(1) {
		t.Errorf("it has come back as %v", id)
	}
	c.awaitCopies(3)
	c.sameEverywhere()
}

// TestFounderJoinsAgain: a node that lost its directory joins the cluster that it
// founded with others, whose members never changed.
func TestFounderJoinsAgain(t *testing.T) { virtual.Test(t, testFounderJoinsAgain) }

func testFounderJoinsAgain(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.load(0, 20)
	c.stop(1)
	if err := os.RemoveAll(c.configs[1].Dir); err != nil {
		t.Fatal(err)
	}
	c.configs[1].Cluster = Cluster{Join: []string{c.configs[0].Listen, c.configs[2].Listen}}
	c.start(1)
	c.awaitAll()
	c.load(1, 20)
	c.awaitCopies(3)
	c.sameEverywhere()
	c.checkStopped()
}

// TestSameSettingsForAll: nodes found a cluster with settings that also let them join
// it. After the members have changed, a node that lost its directory comes back with
// the same settings.
func TestSameSettingsForAll(t *testing.T) { virtual.Test(t, testSameSettingsForAll) }

func testSameSettingsForAll(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := planCluster(t, 3, Cluster{Shards: 1}, Config{Durability: DurabilityOS})
	for i := range c.configs {
		for j := range c.configs {
			if i != j {
				c.configs[i].Cluster.Join = append(c.configs[i].Cluster.Join, c.configs[j].Listen)
			}
		}
		c.configs[i].Cluster.MayFound = true
		c.start(i)
	}
	c.awaitAll()
	for i, n := range c.nodes {
		if n.membership.role() != wire.RoleFounder {
			t.Errorf("n%d is a %s", i+1, roleName(n.membership.role()))
		}
	}
	c.load(0, 20)
	c.join("n4")
	c.awaitAll()
	c.stop(1)
	if err := os.RemoveAll(c.configs[1].Dir); err != nil {
		t.Fatal(err)
	}
	c.start(1)
	c.awaitAll()
	if id := c.nodes[1].membership.self.ID; id != kv.NodeID(2) {
		t.Errorf("it has come back as %v", id)
	}
	c.load(1, 20)
	c.awaitCopies(3)
	c.checkStopped()
}
