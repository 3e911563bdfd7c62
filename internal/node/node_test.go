package node

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func TestMain(m *testing.M) {
	suite.Tune()
	m.Run()
}

// testCluster is a cluster of real nodes in one process: on loopback, or in a test of package
// virtual on its network.
type testCluster struct {
	t       testing.TB
	configs []Config
	nodes   []*Node
}

func newTestCluster(t testing.TB, size, shards int, durability Durability) *testCluster {
	t.Helper()
	return newClusterOf(t, size, Cluster{Shards: shards}, Config{Durability: durability})
}

// steady are the hooks of tests in which no leader may change: that would skip
// revisions.
var steady = testHooks{electionTicks: 80}

const (
	// giveUp is the request timeout of nodes, patience the limit for events that must
	// happen.
	giveUp   = 20 * time.Second
	patience = time.Minute
)

// newClusterOf starts size nodes. They have their own names, addresses and directories,
// and otherwise the settings in base.
func newClusterOf(t testing.TB, size int, cl Cluster, base Config) *testCluster {
	t.Helper()
	c := planCluster(t, size, cl, base)
	for i := range size {
		c.start(i)
	}
	return c
}

// planCluster is newClusterOf without starting the nodes.
func planCluster(t testing.TB, size int, cl Cluster, base Config) *testCluster {
	t.Helper()
	c := &testCluster{t: t, nodes: make([]*Node, size)}
	dir := t.TempDir()
	for i := range size {
		cl.Members = append(cl.Members, Member{Name: fmt.Sprintf("n%d", i+1), Peer: freeAddr(t)})
	}
	// A busy machine must not look like a dead leader, nor like one that never answers.
	base.RequestTimeout = cmp.Or(base.RequestTimeout, giveUp)
	base.hooks.electionTicks = cmp.Or(base.hooks.electionTicks, 24)
	if virtual.Runs(t) {
		base.hooks.listen, base.hooks.dial = virtual.Listen, virtual.Dial
		base.hooks.clock = virtual.Clock
	}
	level := slog.LevelError
	if os.Getenv("MIRUVOR_TEST_LOG") != "" {
		level = slog.LevelDebug
	}
	for _, m := range cl.Members {
		logger := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level}))
		cfg := base
		cfg.Name, cfg.Dir, cfg.Listen = m.Name, filepath.Join(dir, m.Name), m.Peer
		cfg.Cluster, cfg.Logger = cl, logger.With("node", m.Name)
		c.configs = append(c.configs, cfg)
	}
	t.Cleanup(func() {
		for i := range c.nodes {
			c.stop(i)
		}
	})
	return c
}

// portsUsed are the ports that freeAddr has given out.
var portsUsed sync.Map

// freeAddr returns an unused address on loopback, a new one for each test. Its port is
// below those for outgoing connections, which could take it before the node does, and
// outside those for tests of other packages.
func freeAddr(t testing.TB) string {
	t.Helper()
	if virtual.Runs(t) {
		return virtual.Address()
	}
	for range 1000 {
		port := 14_000 + rand.IntN(6_000)
		if _, used := portsUsed.LoadOrStore(port, true); used {
			continue
		}
		addr := fmt.Sprintf("127.0.0.1:%d", port)
		if l, err := net.Listen("tcp", addr); err == nil {
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			return addr
		}
	}
	t.Fatal("no free port")
	return ""
}

func (c *testCluster) start(i int) {
	c.t.Helper()
	n, err := Start(c.configs[i])
	if err != nil {
		c.t.Fatal(err)
	}
	c.nodes[i] = n
}

func (c *testCluster) stop(i int) {
	c.t.Helper()
	if c.nodes[i] == nil {
		return
	}
	if err := c.nodes[i].Stop(c.t.Context()); err != nil {
		c.t.Errorf("stop %d: %v", i, err)
	}
	c.nodes[i] = nil
}

func (c *testCluster) awaitReady(i int) {
	c.t.Helper()
	if err := becomeReady(c.t.Context(), c.nodes[i]); err != nil {
		c.t.Fatalf("node %d: %v", i, err)
	}
}

// becomeReady polls until a node serves, for a limited time.
func becomeReady(ctx context.Context, n *Node) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		st, err := n.Status(ctx)
		if err == nil && st.Ready {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("not ready: %v, waiting for %s", err, st.Waiting)
		case err := <-n.Failed():
			return err
		case <-tick.C:
		}
	}
}

func (c *testCluster) put(i int, key, value string) kv.Revision {
	c.t.Helper()
	resp, err := kv.Put(c.t.Context(), c.nodes[i], kv.PutRequest{
		Key: []byte(key), Value: []byte(value),
	})
	if err != nil {
		c.t.Fatalf("put %q on node %d: %v", key, i, err)
	}
	return resp.Revision
}

func (c *testCluster) get(i int, key string) string {
	c.t.Helper()
	resp, err := c.nodes[i].Range(c.t.Context(), kv.RangeRequest{
		Range: kv.PointRange([]byte(key)),
	})
	if err != nil {
		c.t.Fatalf("get %q on node %d: %v", key, i, err)
	}
	if len(resp.KVs) == 0 {
		return ""
	}
	return string(resp.KVs[0].Value)
}

// A single node does not wait for an election timeout, which is hours here.
func TestOneNodeIsReadyAtOnce(t *testing.T) {
	c := planCluster(t, 1, Cluster{Shards: 1}, Config{Durability: DurabilitySync})
	usual := c.configs[0]
	c.configs[0].hooks.electionTicks = 1 << 20
	c.start(0)
	c.awaitReady(0)
	c.configs[0] = usual
	first := c.put(0, "a", "1")
	if second := c.put(0, "a", "2"); second != first+1 || first != kv.FirstRevision+1 {
		t.Errorf("revisions %v, %v", first, second)
	}
	c.stop(0)
	c.start(0)
	c.awaitReady(0)
	if got := c.get(0, "a"); got != "2" {
		t.Errorf("after a restart a is %q", got)
	}
	if third := c.put(0, "a", "3"); third != first+2 {
		t.Errorf("after a clean restart the revision is %v, want %v", third, first+2)
	}
}

func TestThreeNodesServeOnEachOther(t *testing.T) {
	virtual.Test(t, testThreeNodesServeOnEachOther)
}

func testThreeNodesServeOnEachOther(t *testing.T) {
	c := newClusterOf(t, 3, Cluster{Shards: 4}, Config{Durability: DurabilitySync, hooks: steady})
	for i := range 3 {
		c.awaitReady(i)
	}
	last := kv.FirstRevision
	for i := range 30 {
		rev := c.put(i%3, fmt.Sprintf("%c%d", 'a'+i*37%64, i), fmt.Sprint(i))
		if rev != last+1 {
			t.Errorf("put %d has revision %v after %v", i, rev, last)
		}
		last = rev
		if got := c.get((i+1)%3, fmt.Sprintf("%c%d", 'a'+i*37%64, i)); got != fmt.Sprint(i) {
			t.Errorf("get %d on another node: %q", i, got)
		}
	}
	resp, err := c.nodes[0].Range(t.Context(), kv.RangeRequest{})
	if err != nil || len(resp.KVs) != 30 || resp.Revision != last {
		t.Errorf("all: %d keys at %v, %v", len(resp.KVs), resp.Revision, err)
	}
}
