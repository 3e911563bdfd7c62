package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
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
	virtual.Test(t, testFounderRestartsAtAnotherAddress)
}

func testFounderRestartsAtAnotherAddress(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	address := freeAddr(t)
	c.restartAt(2, address)
	c.await("n1 to take the address for the next map", func() error {
		m := c.nodes[0].namedMap()
		if got := m.Node(3).Peer; got != address || c.status(0).Nodes[2].Peer != address {
			return errors.New("it takes " + got)
		}
		return nil
	})
}

// No node runs at its address in the map, so none can tell the others its new one.
func TestAllNodesMoveAtOnce(t *testing.T) { virtual.Test(t, testAllNodesMoveAtOnce) }

func testAllNodesMoveAtOnce(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	if _, err := c.nodes[0].AddNode(t.Context(), "n4", freeAddr(t)); err != nil {
		t.Fatal(err)
	}
	var members []Member
	for i, n := range c.nodes {
		c.await("the node to store the map", func() error {
			if m, err := lifecycle.KeptMap(n.engine); err != nil || m == nil {
				return errors.Join(err, errors.New("it has not"))
			}
			return nil
		})
		members = append(members, Member{Name: c.configs[i].Name, Peer: freeAddr(t)})
	}
	for i := range members {
		c.stop(i)
	}
	for i, m := range members {
		c.configs[i].Listen, c.configs[i].Cluster.Members = m.Peer, members
		c.start(i)
	}
	c.awaitAll()
	c.await("the map to have the new address", func() error {
		if got := c.status(0).Nodes[2].Peer; got != members[2].Peer {
			return errors.New("it has " + got)
		}
		return nil
	})
}

// The node's own settings keep the old address among the founders.
func TestFounderMovesWithOldMembers(t *testing.T) {
	virtual.Test(t, testFounderMovesWithOldMembers)
}

func testFounderMovesWithOldMembers(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.stop(2)
	old, address := c.configs[2].Listen, freeAddr(t)
	c.configs[2].Listen, c.configs[2].AdvertisePeer = address, old
	c.configs[2].Cluster.PeerFromMembers = true
	c.start(2)
	c.await("n3 to tell why it waits", func() error {
		if waiting := c.status(2).Waiting; !strings.Contains(waiting, "has reached it at "+old) {
			return errors.New("it waits for " + waiting)
		}
		return nil
	})

	c.await("the move", func() error { return c.nodes[0].MoveNode(t.Context(), 3, address) })
	c.awaitAll()
	c.restartAt(2, address)
	c.awaitAnnounced(2)
	if got := c.status(2).Nodes[2].Peer; got != address {
		t.Errorf("n3 has put %s back", got)
	}
}

// The keeper's first check comes a second after the start. A move before that is not undone.
func TestMoveInFirstSecondStays(t *testing.T) {
	first, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	r := &resources{
		shards: placement.NewSource(&first), dir: &datadir.Dir{}, self: wire.Node{ID: 1},
	}
	r.cfg.AdvertisePeer, r.cfg.Cluster.Members = "a:1", []Member{{Name: "a", Peer: "a:1"}}
	moved := first
	moved.System.Epoch++
	moved.Nodes = []placement.Node{{ID: 1, Name: "a", Peer: "b:1"}}
	leader := &laggingNode{shards: r.shards, leaders: &moved}
	k := &mapKeeper{resources: r, cluster: adminControl{clusterAdmin: &clusterAdmin{r, leader}}}

	r.stopping, r.stop = context.WithCancel(t.Context())
	r.stop()
	k.run() // up to its first pause
	r.shards.Offer(&moved)
	if err := k.announceAddress(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := leader.leaders.Node(1).Peer; got != "b:1" {
		t.Errorf("the node has put %s back", got)
	}
}

// A node that joins has told its address with that request.
func TestMoveJustAfterJoinStays(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 1, Cluster{Shards: 1, Replicas: 1}, Config{Durability: DurabilityOS})
	c.awaitReady(0)
	i, address := c.join("n2"), freeAddr(t)
	if err := c.nodes[0].MoveNode(t.Context(), 2, address); err != nil {
		t.Fatal(err)
	}
	c.awaitAnnounced(i)
	if got := c.status(0).Nodes[1].Peer; got != address {
		t.Errorf("n2 has put %s back", got)
	}
}

// adminControl is a clusterControl that can only change the map.
type adminControl struct {
	*clusterAdmin
	adminNode
}

// awaitAnnounced waits until a node has compared its address with the map.
func (c *testCluster) awaitAnnounced(i int) {
	c.t.Helper()
	c.await("the node to announce its address", func() error {
		if !c.nodes[i].mapKeeper.announced.Load() {
			return errors.New("it has not")
		}
		return nil
	})
}

// The first node that restarts finds nobody at the addresses of the map, so the others have to
// look for it at its new one.
func TestAllAddressesChangeBeforeRestarts(t *testing.T) {
	virtual.Test(t, testAllAddressesChangeBeforeRestarts)
}

func testAllAddressesChangeBeforeRestarts(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	var addresses []string
	for i := range c.nodes {
		c.awaitAnnounced(i)
		addresses = append(addresses, freeAddr(t))
		if err := c.nodes[0].MoveNode(t.Context(), kv.NodeID(i+1), addresses[i]); err != nil {
			t.Fatal(err)
		}
	}
	c.await("n1 to store the map", func() error {
		m, err := lifecycle.KeptMap(c.nodes[0].engine)
		if err != nil || m == nil || m.Node(3).Peer != addresses[2] {
			return errors.Join(err, errors.New("it has not"))
		}
		return nil
	})
	for i, address := range addresses {
		c.restartAt(i, address)
	}
}

// newListedCluster returns three nodes whose map lists them, and their addresses.
func newListedCluster(t *testing.T) (c *testCluster, addresses []string) {
	t.Helper()
	c = newClusterOf(t, 1, Cluster{Shards: 1, Replicas: 3}, Config{Durability: DurabilityOS})
	c.awaitReady(0)
	c.join("n2")
	c.join("n3")
	c.awaitAll()
	c.awaitCopies(3)
	for _, cfg := range c.configs {
		addresses = append(addresses, cfg.Listen)
	}
	c.awaitAddresses(addresses...)
	return c, addresses
}

// awaitAddresses waits until all nodes that run have stored a map with these addresses.
func (c *testCluster) awaitAddresses(want ...string) {
	c.t.Helper()
	for _, n := range c.nodes {
		if n == nil {
			continue
		}
		c.await(n.cfg.Name+" to store the addresses", func() error {
			m, err := lifecycle.KeptMap(n.engine)
			if err != nil || m == nil {
				return errors.Join(err, errors.New("it has no map"))
			}
			if !slices.EqualFunc(m.Nodes, want, func(n placement.Node, address string) bool {
				return n.Peer == address
			}) {
				return fmt.Errorf("it has %v, want %v", m.Nodes, want)
			}
			return nil
		})
	}
}

// restartAllAt stops all nodes, and starts as many as there are addresses.
func (c *testCluster) restartAllAt(addresses ...string) {
	c.t.Helper()
	for i := range c.nodes {
		c.stop(i)
	}
	for i, address := range addresses {
		c.configs[i].Listen, c.configs[i].Cluster.Join = address, nil
		c.start(i)
	}
}

// Each new address is still that of another node in the map.
func TestNodesTakeEachOthersAddresses(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	for name, order := range map[string][3]int{"exchanged": {1, 0, 2}, "rotated": {1, 2, 0}} {
		virtual.Run(t, name, func(t *testing.T) {
			c, old := newListedCluster(t)
			now := []string{old[order[0]], old[order[1]], old[order[2]]}
			c.restartAllAt(now...)
			c.awaitAddresses(now...)
			c.restartAllAt(now...)
			c.awaitAll()
		})
	}
}

func TestNodeTakesAddressOfOneThatIsDown(t *testing.T) {
	virtual.Test(t, testNodeTakesAddressOfOneThatIsDown)
}

func testNodeTakesAddressOfOneThatIsDown(t *testing.T) {
	c, old := newListedCluster(t)
	c.restartAllAt(old[0], old[2])
	c.awaitAddresses(old[0], old[2], old[1])
	c.configs[2].Listen = freeAddr(t)
	c.start(2)
	c.awaitAddresses(old[0], old[2], c.configs[2].Listen)
}

// A node that only claims the address of another does not get it, whether that one runs or not.
func TestAddressOfAnotherNodeIsRefused(t *testing.T) {
	t.Parallel()
	c, old := newListedCluster(t)
	for _, state := range []string{"runs", "is down"} {
		if err := c.nodes[0].MoveNode(t.Context(), 2, old[2]); !errors.Is(err, kv.ErrNodeExists) {
			t.Errorf("n3 %s: %v", state, err)
		}
		c.stop(2)
		c.await("a leader", func() error { return c.nodes[0].RefreshMap(t.Context()) })
	}
}

// The node knows no present address of the others, and they don't know its new one.
func TestMemberFindsMovedOnesByJoin(t *testing.T) {
	virtual.Test(t, testMemberFindsMovedOnesByJoin)
}

func testMemberFindsMovedOnesByJoin(t *testing.T) {
	c, old := newListedCluster(t)
	now := []string{freeAddr(t), freeAddr(t), freeAddr(t)}
	c.restartAllAt(now[0], old[1])
	c.awaitAddresses(now[0], old[1], old[2])
	c.restartAllAt(now[0], now[1])
	c.awaitAddresses(now[0], now[1], old[2])
	c.configs[2].Listen, c.configs[2].Cluster.Join = now[2], now[:1]
	c.start(2)
	c.awaitAddresses(now...)
	c.awaitAll()
}

func TestCertificateLacksTheAddress(t *testing.T) {
	virtual.Test(t, testCertificateLacksTheAddress)
}

func testCertificateLacksTheAddress(t *testing.T) {
	c := planCluster(t, 2, Cluster{Shards: 1}, Config{Durability: DurabilityOS})
	dir := t.TempDir()
	files := func(name string) certs.Files {
		path := filepath.Join(dir, name)
		return certs.Files{Cert: path + ".crt", Key: path + ".key", Authority: dir + "/ca.crt"}
	}
	made := certs.MakeAuthority(files("ca"), certs.Request{Name: "ca", Lifetime: time.Hour})
	signer, err := certs.LoadSigner(files("ca"))
	if err = errors.Join(made, err); err != nil {
		t.Fatal(err)
	}
	for i, host := range []string{"127.0.0.1", "elsewhere"} {
		cfg := &c.configs[i]
		r := certs.Request{Name: cfg.Name, Hosts: []string{host}, Lifetime: time.Hour}
		made := certs.Make(files(cfg.Name), signer, r)
		source, err := certs.NewSource(files(cfg.Name), "peer", cfg.Logger)
		if err = errors.Join(made, err); err != nil {
			t.Fatal(err)
		}
		cfg.Cluster.TLS = &certs.Peers{Source: source}
		c.start(i)
	}
	c.await("n2 to tell why it waits", func() error {
		if waiting := c.status(1).Waiting; !strings.Contains(waiting, "its certificate is not") {
			return errors.New("it waits for " + waiting)
		}
		return nil
	})
	if advice := c.nodes[0].cfg.adviseOnUnreachable(); !strings.Contains(advice, "firewall") {
		t.Errorf("with a valid certificate: %s", advice)
	}
}

// The keeper's first check comes a second after the start. A new address does not wait for it,
// unless the name is new too.
func TestAddressIsAnnouncedWithTheFirstMap(t *testing.T) {
	for name, want := range map[string]string{"a": "new:1", "other": "old:1"} {
		m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
		if err != nil {
			t.Fatal(err)
		}
		m.Nodes = []placement.Node{{ID: 1, Name: "a", Peer: "old:1"}}
		r := &resources{
			shards: placement.NewSource(&m), dir: &datadir.Dir{}, self: wire.Node{ID: 1},
		}
		r.cfg.Name, r.cfg.AdvertisePeer, r.stopping = name, "new:1", t.Context()
		leader := &laggingNode{shards: r.shards, leaders: &m}
		k := &mapKeeper{resources: r, cluster: adminControl{&clusterAdmin{r, leader}, leader}}
		k.confirmMap()
		if got := leader.leaders.Node(1).Peer; got != want {
			t.Errorf("with the name %s, the map has %s", name, got)
		}
	}
}
