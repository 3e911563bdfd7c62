package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// Each node leads, is asked to remove itself, and is stopped as soon as it has answered.
func TestRemovedNodesAreStoppedAtOnce(t *testing.T) {
	virtual.Test(t, testRemovedNodesAreStoppedAtOnce)
}

func testRemovedNodesAreStoppedAtOnce(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	for i := range 2 {
		id := kv.NodeID(i + 1)
		if err := c.nodes[i].RemoveNode(t.Context(), id); err != nil {
			t.Fatal(err)
		}
		if err := c.nodes[2].RefreshMap(t.Context()); !c.nodes[2].shards.Map().IsGone(id) {
			t.Errorf("%v is still listed: %v", id, err)
		}
		if err := <-c.nodes[i].Failed(); !errors.Is(err, ErrRemoved) {
			t.Errorf("%v ends with %v", id, err)
		}
		c.stop(i)
		c.put(2, "after", id.String())
	}
}

// A node waits in vain for an answer about its own removal, and then a peer refuses it as removed.
func TestOwnRemovalEndsWithRefusal(t *testing.T) { virtual.Test(t, testOwnRemovalEndsWithRefusal) }

func testOwnRemovalEndsWithRefusal(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	n, answer := c.nodes[0], make(chan error, 1)
	held := make(chan struct{})
	n.threads.get()[0].inbox.put(input{run: func(wire.Instant, *worker.Worker) { <-held }})
	go func() { answer <- n.RemoveNode(t.Context(), 1) }()
	virtual.Wait(time.Millisecond)
	handler{n}.Removed()
	select {
	case err := <-answer:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(patience):
		t.Error("the client gets no answer")
	}
	close(held)
	<-n.Failed()
}

func TestFiveFoundersSurviveTwoFailures(t *testing.T) {
	virtual.Test(t, testFiveFoundersSurviveTwoFailures)
}

func testFiveFoundersSurviveTwoFailures(t *testing.T) {
	c := newClusterOf(t, 5, Cluster{Shards: 1, Everywhere: true}, Config{Durability: DurabilityOS})
	c.awaitAll()
	c.await("five voters", func() error {
		reports, err := c.nodes[4].reports(t.Context())
		if got := verdict.Judge(c.nodes[4].shards.Map(), reports).Survives; got != 2 {
			return fmt.Errorf("it survives %d failures: %v", got, err)
		}
		return nil
	})
	c.stop(0)
	c.stop(1)
	c.put(4, "after", "three of five")
}

func TestLeaderMovesToMemberWithoutReplicas(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 2, Cluster{Shards: 1, Replicas: 1}, Config{Durability: DurabilityOS})
	c.awaitAll()
	if err := c.nodes[0].MoveLeader(t.Context(), 2); err != nil {
		t.Fatal(err)
	}
	c.await("n2 to lead", func() error {
		if c.nodes[1].Standing().Leader != 2 {
			return kv.ErrNotLeader
		}
		return nil
	})
}

func TestLearnerVotesOnlyOncePromoted(t *testing.T) {
	virtual.Test(t, testLearnerVotesOnlyOncePromoted)
}

func testLearnerVotesOnlyOncePromoted(t *testing.T) {
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	ctx, first, i := t.Context(), c.nodes[0], c.planJoin("n2")
	id, err := first.AddLearner(ctx, "n2", c.configs[i].Listen)
	if err != nil {
		t.Fatal(err)
	}
	c.start(i)
	c.await("the learner to have the keys", func() error {
		if st := c.status(i); !st.HasAllKeys() || !st.IsLearner() {
			return fmt.Errorf("its status is %+v", st)
		}
		return nil
	})
	if _, err := first.SplitShard(ctx, []byte("m")); err != nil {
		t.Fatal(err)
	}
	if err := first.MoveLeader(ctx, id); !errors.Is(err, kv.ErrBadTransferee) {
		t.Errorf("the learner is offered the leadership: %v", err)
	}
	c.stop(i)
	c.put(0, "z", "n1 is a majority")
	c.start(i)
	c.await("the promotion", func() error { return first.PromoteNode(ctx, id) })
	for _, s := range c.status(i).Shards {
		if s.Joining {
			t.Errorf("it has no vote in %v", s.ID)
		}
	}
	c.awaitCopies(2)
}
