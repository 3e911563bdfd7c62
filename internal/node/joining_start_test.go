package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func TestFailedDirectoryLeavesNoMember(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	dir := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(filepath.Join(t.TempDir(), "not", "there"), dir); err != nil {
		t.Fatal(err)
	}
	_, err := Start(Config{
		Name: "n2", Dir: dir, Listen: freeAddr(t),
		Cluster: Cluster{Join: []string{c.configs[0].Listen}},
	})
	if err == nil {
		t.Fatal("it starts")
	}
	if nodes := c.status(0).Nodes; len(nodes) != 1 {
		t.Errorf("after %q the nodes are %+v", err, nodes)
	}
}

// A node that is told to stop while it asks to join does so, and founds no cluster.
func TestStartEndsWithItsContext(t *testing.T) {
	t.Parallel()
	for _, mayFound := range []bool{false, true} {
		silent, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer silent.Close()
		ctx, cancel := context.WithCancelCause(t.Context())
		signal := errors.New("a signal")
		go func() {
			if conn, err := silent.Accept(); err == nil {
				_ = conn.Close()
			}
			cancel(signal)
		}()
		cfg := Config{
			Name: "n2", Dir: t.TempDir(), Listen: freeAddr(t),
			Cluster: Cluster{Join: []string{silent.Addr().String()}, MayFound: mayFound},
		}
		if _, err := StartContext(ctx, cfg); !errors.Is(err, signal) {
			t.Fatalf("may found %v: %v", mayFound, err)
		}
		if desc, err := datadir.ReadDescription(vfs.Default, cfg.Dir); desc != nil || err != nil {
			t.Errorf("may found %v: it leaves %+v, %v", mayFound, desc, err)
		}
	}
}

func TestDirectoryOfAnotherClusterDoesNotJoin(t *testing.T) {
	t.Parallel()
	other, c := newTestCluster(t, 1, 1, DurabilityOS), newTestCluster(t, 1, 1, DurabilityOS)
	other.awaitAll()
	c.awaitAll()
	c.put(0, "a", "own")
	c.stop(0)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	harmless := []string{silent.Addr().String(), freeAddr(t), c.configs[0].Listen}

	c.configs[0].Cluster.Join = append(harmless, other.configs[0].Listen)
	var text string
	if c.nodes[0], err = Start(c.configs[0]); err != nil {
		text = err.Error()
	} else { // on a busy machine
		text = awaitFailure(t, c.nodes[0])
		c.stop(0)
	}
	if !strings.Contains(text, "holds a cluster of its own") {
		t.Errorf("it ends with %q", text)
	}
	if nodes := other.status(0).Nodes; len(nodes) != 1 {
		t.Errorf("the other cluster has the nodes %+v", nodes)
	}

	c.configs[0].Cluster.Join = harmless
	c.start(0)
	c.awaitAll()
	if got := c.get(0, "a"); got != "own" {
		t.Errorf("a is %q", got)
	}
}

// A node that is down is told from one that has never started, also after a restart.
func TestStatusTellsUnmetNodes(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	down := c.join("n4")
	c.awaitAll()
	c.await("n1 to meet n4", func() error {
		if c.nodes[0].membership.state().Met[4] == 0 {
			return errors.New("it has not")
		}
		return nil
	})
	if _, err := c.nodes[0].AddNode(t.Context(), "n5", freeAddr(t)); err != nil {
		t.Fatal(err)
	}
	c.stop(down)
	c.stop(0)
	c.start(0)
	c.await("only n5 to be unmet", func() error {
		nodes := c.status(0).Nodes
		if slices.IndexFunc(nodes, func(n kv.NodeStatus) bool { return n.Unmet }) != 4 {
			return fmt.Errorf("%+v", nodes)
		}
		return nil
	})
}

// As in etcd, the address of a running node is changed first, and then it restarts there.
// If it starts at another address than the map has, it corrects the map.
func TestAddressChangesBeforeRestart(t *testing.T) {
	virtual.Test(t, testAddressChangesBeforeRestart)
}

func testAddressChangesBeforeRestart(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	awaitAnnounced := func(want string) {
		t.Helper()
		c.awaitAll()
		c.await("n3 to be listed at "+want, func() error {
			got := c.status(0).Nodes[2].Peer
			if got != want || !c.nodes[2].mapKeeper.announced.Load() {
				return errors.New("it is at " + got)
			}
			return nil
		})
	}
	move := func(address string) {
		t.Helper()
		if err := c.nodes[0].MoveNode(t.Context(), 3, address); err != nil {
			t.Fatal(err)
		}
	}
	awaitAnnounced(c.configs[2].Listen)
	address := freeAddr(t)
	move(address)
	n := c.nodes[2]
	if err := errors.Join(n.RefreshMap(t.Context()),
		n.mapKeeper.announceAddress(t.Context())); err != nil {
		t.Fatal(err)
	}
	if got := c.status(2).Nodes[2].Peer; got != address {
		t.Fatalf("n3 has put %s back", got)
	}
	c.await("all to follow the map", func() error {
		for _, n := range c.nodes {
			desc, err := datadir.ReadDescription(vfs.Default, n.dir.Path)
			if err != nil || desc.Node == 0 {
				return errors.Join(err, errors.New(n.cfg.Name+" does not"))
			}
		}
		return nil
	})
	c.put(2, "a", "1") // the answer goes to the old address

	c.stop(2)
	c.configs[2].Listen = address
	c.start(2)
	awaitAnnounced(address)
	c.put(2, "a", "2")

	c.stop(2)
	c.put(0, "a", "3")
	move(freeAddr(t))
	c.start(2)
	awaitAnnounced(address)
}

// A node that the others have dropped ends at their first answer, and not only after they
// have refused it for refusalGrace.
func TestRemovedNodeIsToldSo(t *testing.T) { virtual.Test(t, testRemovedNodeIsToldSo) }

func testRemovedNodeIsToldSo(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	gone := c.join("n4")
	c.awaitAll()
	c.stop(gone)
	if err := c.nodes[0].RemoveNode(t.Context(), 4); err != nil {
		t.Fatal(err)
	}
	c.await("all to drop n4", func() error {
		for _, n := range c.nodes[:gone] {
			if len(n.transport.Peers()) > 2 {
				return errors.New(n.cfg.Name + " has not")
			}
		}
		return nil
	})
	c.start(gone)
	if text := awaitFailure(t, c.nodes[gone]); text != lifecycle.ErrDropped.Error() {
		t.Errorf("it ends with %q", text)
	}
}

// A node loses power after the first join, before it has stored the map. It then leads by the
// first map, until it has applied its log. That is no sign that it began the cluster anew.
func TestPowerLossAfterFirstJoin(t *testing.T) {
	t.Parallel()
	disk := vfs.NewCrashableMem()
	n := startAlone(t, disk)
	peer := wire.Node{ID: 2, Name: "n2", Peer: freeAddr(t), Incarnation: 1}
	if _, err := n.AddNode(t.Context(), peer.Name, peer.Peer); err != nil {
		t.Fatal(err)
	}
	cfg := n.cfg
	crashed := faultfs.New(disk.CrashClone(vfs.CrashCloneCfg{}), 1)
	crashed.Inject(faultfs.Fault{Ops: faultfs.Sync, Delay: 20 * time.Millisecond})
	cfg.hooks.fs = crashed
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	n, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	c := &testCluster{t: t, nodes: []*Node{n}}
	defer c.stop(0) // reports a failure of the node
	c.await("the map with n2", func() error {
		err := handler{n}.Hello(n.helloOf(peer))
		if err != nil || n.shards.Map().Node(peer.ID) == nil {
			return errors.Join(err, errors.New("it is not applied"))
		}
		return nil
	})
}

// A node is killed right after it has got its ID, and is removed. Its next start makes it a member
// again, so it must go on as that one.
func TestRemovedBeforeItHadJoined(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	cfg := c.configs[c.planJoin("n2")].withDefaults()
	joined, failed := transport.AskToJoin(t.Context(), cfg.askOptions(), cfg.Cluster.Join[0], false)
	dir, _, err := openDirectory(cfg)
	if err := errors.Join(failed, err); err != nil {
		t.Fatal(err)
	}
	ids := &lifecycle.Description{Cluster: joined.Cluster, Node: joined.Node}
	err = errors.Join(assignIDs(dir, cfg, ids, true), dir.Close(),
		c.nodes[0].RemoveNode(t.Context(), joined.Node))
	if err != nil {
		t.Fatal(err)
	}
	c.await("the removal", func() error {
		if nodes := c.status(0).Nodes; len(nodes) > 1 {
			return fmt.Errorf("the nodes are %+v", nodes)
		}
		return nil
	})
	c.start(1)
	if c.awaitReady(1); c.status(1).Node == joined.Node {
		t.Error("it has the ID of the removed node")
	}
}

// TestLateFoundersFound: all nodes have the same settings, and some of them run before the
// others start. These must not join as nodes without data: nobody would found their shards.
func TestLateFoundersFound(t *testing.T) { virtual.Test(t, testLateFoundersFound) }

func testLateFoundersFound(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := planCluster(t, 5, Cluster{Shards: 1, Replicas: 3}, Config{Durability: DurabilityOS})
	c.start(4) // it has no shard
	for i := range 4 {
		c.configs[i].Cluster.Join = []string{c.configs[4].Listen}
		c.configs[i].Cluster.MayFound = true
		c.start(i)
	}
	c.awaitAll()
	c.load(4, 20)
}

// TestEmptiedFoundersJoin: a founder that has lost its directory never founds again, although
// the members that it reaches have lost theirs too, and know nothing of it.
func TestEmptiedFoundersJoin(t *testing.T) { virtual.Test(t, testEmptiedFoundersJoin) }

func testEmptiedFoundersJoin(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newClusterOf(t, 5, Cluster{Shards: 1, Replicas: 5}, Config{Durability: DurabilityMemory})
	c.awaitAll()
	rejoin := func(i, at int) {
		c.configs[i].Cluster.Join = []string{c.configs[at].Listen}
		c.configs[i].Cluster.MayFound = true
		c.start(i)
		c.awaitReady(i)
	}
	c.stop(0)
	for i := 1; i < 4; i++ {
		c.stop(i)
		rejoin(i, 4)
	}
	c.stop(4)
	rejoin(0, 1)
	if role := c.nodes[0].membership.role(); role != wire.RoleReplacement {
		t.Errorf("n1 is a %s", roleName(role))
	}
}

// TestLateFounderOfRestoredClusterJoins: it has the token, but not the backup.
func TestLateFounderOfRestoredClusterJoins(t *testing.T) {
	virtual.Test(t, testLateFounderOfRestoredClusterJoins)
}

func testLateFounderOfRestoredClusterJoins(t *testing.T) {
	suite.SkipUnlessLong(t)
	o := takeOriginal(t)
	c := planCluster(t, 5, Cluster{Shards: 1, Replicas: 5}, Config{Durability: DurabilityOS})
	late := &c.configs[4].Cluster
	for i := range 4 {
		late.Token = c.restore(i, o, repair.Backup{}).Token
		c.start(i)
	}
	c.awaitReady(0)
	late.Join, late.MayFound = []string{c.configs[0].Listen}, true
	c.start(4)
	c.awaitAll()
}

// The first node of a cluster without disks is restarted while there is no majority. It does not
// begin a second cluster. And a node that is leaving does not come back.
func TestRefusedMemoryNodeStaysOut(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityMemory)
	c.awaitAll()
	second, third := c.join("n2"), c.join("n3")
	c.awaitCopies(3)
	c.stop(0)
	c.stop(second)
	left := c.nodes[third]
	m := left.shards.Map()
	next := *m
	next.System.Epoch, next.Nodes = m.Version()+1, slices.Clone(m.Nodes)
	next.Node(2).State = placement.NodeLeaving
	left.shards.Offer(&next)
	for _, i := range []int{0, second} {
		cl := &c.configs[i].Cluster
		cl.Join, cl.MayFound = []string{c.configs[third].Listen}, i == 0
	}
	c.configs[0].Listen = freeAddr(t) // a new address needs the system shard's leader
	c.start(0)
	c.awaitRole(0, wire.RoleReplacement)
	var err error
	if c.nodes[second], err = Start(c.configs[second]); !errors.Is(err, ErrRemoved) {
		t.Errorf("n2 starts with the error %v", err)
	}
}
