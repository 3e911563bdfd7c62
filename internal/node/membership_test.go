package node

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// heldFlush is an engine for one flush, which closes begun and then waits for released.
type heldFlush struct {
	engine.Engine
	begun, released chan struct{}
}

func (e heldFlush) Flush() error {
	close(e.begun)
	<-e.released
	return e.Engine.Flush()
}

// newGreetedCluster returns three nodes that serve, and have all met each other. A node that is
// held in a flush greets nobody.
func newGreetedCluster(t *testing.T) *testCluster {
	t.Helper()
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	for i := range c.nodes {
		for _, peer := range slices.Concat(c.nodes[:i], c.nodes[i+1:]) {
			c.awaitGreeting(i, peer.self.ID, wire.RoleFounder)
		}
	}
	return c
}

// holdInFlush has a new peer greet a node of newGreetedCluster, and returns once the node flushes
// to store it. The flush lasts until release. The node has then forgotten all earlier greetings.
func (c *testCluster) holdInFlush(n *Node) (release func()) {
	c.t.Helper()
	const newcomer = 9
	held := heldFlush{n.engine, make(chan struct{}), make(chan struct{})}
	peers := slices.AppendSeq([]kv.NodeID{newcomer}, maps.Keys(n.membership.state().peers))
	reopened, err := member.Open(member.Config{
		Cluster: n.dir.Desc.Cluster, Self: n.self, Peers: peers, Engine: held,
		Level: feature.Current, Logger: n.log,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	n.membership.change(func(m *member.Member) { *m = *reopened })
	n.membership.enqueue(newcomer, &wire.Greeting{Node: wire.Node{ID: newcomer, Incarnation: 1}})
	<-held.begun
	return func() { close(held.released) }
}

func TestStatusDoesNotWaitForFlush(t *testing.T) {
	t.Parallel()
	c := newGreetedCluster(t)
	defer c.holdInFlush(c.nodes[0])()
	answered := make(chan error, 1)
	go func() {
		_, err := c.nodes[0].Status(t.Context())
		answered <- err
	}()
	select {
	case err := <-answered:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(patience):
		t.Error("the status waits for the flush")
	}
}

// TestSlowGreetingDelaysNobody: while nodes store a new peer, which takes a flush, they go on
// reading messages and ticking their workers.
func TestSlowGreetingDelaysNobody(t *testing.T) { virtual.Test(t, testSlowGreetingDelaysNobody) }

func testSlowGreetingDelaysNobody(t *testing.T) {
	c := newGreetedCluster(t)
	for _, n := range c.nodes {
		defer c.holdInFlush(n)()
	}
	// All nodes greet each other before this lease ends.
	lease, err := c.nodes[0].LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 3})
	if err == nil {
		_, err = kv.Put(t.Context(), c.nodes[0], kv.PutRequest{
			Key: []byte("a"), Value: []byte("1"), Lease: lease.ID,
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	for i := range c.nodes {
		c.await("the lease to end", func() error {
			if c.get(i, "a") != "" {
				return errors.New("its key is still there")
			}
			return nil
		})
	}
}

// Greetings that find the queue full are dropped, so that the node goes on reading messages. It
// learns of its peers all the same, since they greet again.
func TestFullQueueOfGreetings(t *testing.T) { virtual.Test(t, testFullQueueOfGreetings) }

func testFullQueueOfGreetings(t *testing.T) {
	c := newGreetedCluster(t)
	n := c.nodes[0]
	release := c.holdInFlush(n)
	// These are ignored, as they do not name their sender.
	greetings := slices.Repeat([]wire.Message{{Greeting: &wire.Greeting{}}}, receivedMax+1)
	read := make(chan struct{})
	go func() {
		n.dispatch(2, greetings)
		close(read)
	}()
	select {
	case <-read:
	case <-time.After(patience):
		t.Error("reading messages waits for room in the queue")
	}
	if queued := len(n.membership.received); queued != receivedMax {
		t.Errorf("%d greetings wait, want %d", queued, receivedMax)
	}
	release()
	c.awaitGreeting(0, 2, wire.RoleFounder)
	c.awaitGreeting(0, 3, wire.RoleFounder)
}
