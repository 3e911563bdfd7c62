package node

import (
	"errors"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestStatuses: each node returns the status of all nodes, also while one hangs, and
// after it has stopped.
func TestStatuses(t *testing.T) { virtual.Test(t, testStatuses) }

func testStatuses(t *testing.T) {
	c := newClusterOf(t, 3, Cluster{}, Config{Durability: DurabilityMemory, hooks: steady})
	c.awaitAll()
	for i := range c.nodes {
		c.endStatusRound(i)
		c.wantStatuses(i, nil)
	}

	release := make(chan struct{})
	hangs := c.nodes[2].threads.get()[0]
	hangs.inbox.put(input{run: func(wire.Instant, *worker.Worker) { <-release }})
	c.endStatusRound(0)
	c.wantStatuses(0, errSilent)
	close(release)
	c.endStatusRound(0)
	c.wantStatuses(0, nil)

	c.stop(2)
	c.await("the first node to notice", func() error {
		if c.nodes[0].transport.Connected(3) {
			return errors.New("it is still connected")
		}
		return nil
	})
	c.endStatusRound(0)
	c.wantStatuses(0, errNotConnected)
}

// endStatusRound makes sure that the next statuses are newer than this call. The node may be asking
// already for its own purposes, and callers share the answers of a round.
func (c *testCluster) endStatusRound(i int) {
	c.t.Helper()
	if _, err := c.nodes[i].Statuses(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

// wantStatuses asks a node for the status of all. The third node's must be an error.
func (c *testCluster) wantStatuses(i int, third error) {
	c.t.Helper()
	answers, err := c.nodes[i].Statuses(c.t.Context())
	if err != nil || len(answers) != len(c.nodes) || answers[0].Node != kv.NodeID(i+1) {
		c.t.Fatalf("node %d answers %+v, %v", i+1, answers, err)
	}
	for _, a := range answers {
		want := third
		if a.Node != 3 {
			want = nil
		}
		if !errors.Is(a.Err, want) || want == nil && (a.Status.Node != a.Node || !a.Status.Ready ||
			len(a.Status.Shards) != 2) {
			c.t.Errorf("node %d tells of node %d: %+v, %v", i+1, a.Node, a.Status, a.Err)
		}
	}
}

// TestAskAll: a node answers a topic even while its worker hangs, if it knows the topic.
func TestAskAll(t *testing.T) { virtual.Test(t, testAskAll) }

func testAskAll(t *testing.T) {
	c := newClusterOf(t, 3, Cluster{}, Config{Durability: DurabilityMemory, hooks: steady})
	c.awaitAll()
	for _, n := range c.nodes[:2] {
		n.Answer("echo", func(query []byte) []byte { return query })
	}
	release := make(chan struct{})
	defer close(release)
	hangs := c.nodes[1].threads.get()[0]
	hangs.inbox.put(input{run: func(wire.Instant, *worker.Worker) { <-release }})
	c.await("the answers", func() error {
		a := c.nodes[0].AskAll(t.Context(), "echo", []byte("x"))
		if string(a[0].Data)+string(a[1].Data) != "xx" || !errors.Is(a[2].Err, errNoTopic) {
			return fmt.Errorf("they are %+v", a)
		}
		return nil
	})
}

// TestNodeThatTellsNoStatus: a refusal is no empty status.
func TestNodeThatTellsNoStatus(t *testing.T) {
	if _, err := readStatus(&wire.Response{Code: wire.CodeInvalid}); !errors.Is(err, errNoStatus) {
		t.Errorf("%v, want %v", err, errNoStatus)
	}
}
