package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// laggingNode is a node that gets the leader's map only by asking for it.
type laggingNode struct {
	adminNode
	shards  *placement.Source
	leaders *placement.Map
	// refreshErr makes RefreshMap fail.
	refreshErr error
	// election, if not nil, replaces the next proposal, whose outcome is then unknown.
	election func(next *placement.Map)
}

func (n *laggingNode) Statuses(context.Context) ([]kv.StatusAnswer, error) {
	alone := []kv.ReplicaStatus{{Node: 1}}
	shards := []kv.ShardStatus{{Replicas: alone}, {ID: 1, Replicas: alone}}
	return []kv.StatusAnswer{{Node: 1, Status: kv.Status{Shards: shards}}}, nil
}

func (n *laggingNode) isRunning(kv.NodeID) bool { return true }

func (n *laggingNode) RefreshMap(context.Context) error {
	if n.refreshErr == nil {
		n.shards.Offer(n.leaders)
	}
	return n.refreshErr
}

func (n *laggingNode) replaceMap(_ context.Context, next *placement.Map) (*placement.Map, error) {
	if election := n.election; election != nil {
		n.election = nil
		election(next)
		return nil, kv.ErrUncertain
	}
	if next.Version() != n.leaders.Version()+1 {
		return nil, kv.ErrConflict
	}
	n.leaders = next
	return next, nil
}

// newLaggingAdmin returns the admin of a node that has missed that node 2 was drained, and that
// node 3 was added.
func newLaggingAdmin(t *testing.T) (*clusterAdmin, *laggingNode) {
	old, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	old.Nodes = []placement.Node{{ID: 1, Name: "a", Peer: "a:1"}, {ID: 2, Name: "b", Peer: "b:1"}}
	current := old
	current.System.Epoch++
	current.Nodes = []placement.Node{
		old.Nodes[0],
		{ID: 2, Name: "b", Peer: "b:1", State: placement.NodeDrained},
		{ID: 3, Name: "c", Peer: "c:1"},
	}
	n := &laggingNode{shards: placement.NewSource(&old), leaders: &current}
	return &clusterAdmin{&resources{shards: n.shards}, n}, n
}

func TestChangeOfOldMap(t *testing.T) {
	for name, c := range map[string]struct {
		node               kv.NodeID
		drained, unchanged bool
	}{
		"seems unnecessary": {node: 2},
		"seems necessary":   {node: 2, drained: true, unchanged: true},
		"seems impossible":  {node: 3, unchanged: true},
	} {
		t.Run(name, func(t *testing.T) {
			a, n := newLaggingAdmin(t)
			unchanged, err := a.DrainNode(t.Context(), c.node, c.drained)
			drained := n.leaders.Node(c.node).State == placement.NodeDrained
			if err != nil || unchanged != c.unchanged || drained != c.drained {
				t.Errorf("drained %v, unchanged %v, %v", drained, unchanged, err)
			}

			a, n = newLaggingAdmin(t)
			n.refreshErr = kv.ErrTimeout
			_, err = a.DrainNode(t.Context(), c.node, c.drained)
			if !errors.Is(err, kv.ErrTimeout) || errors.Is(err, kv.ErrNodeNotFound) {
				t.Errorf("if the refresh fails: %v", err)
			}
		})
	}
}

// A change that meets an election is made once, and its caller learns the outcome.
func TestChangeAmidAnElection(t *testing.T) {
	renamed := func(m *placement.Map) *placement.Map {
		next, _ := m.Rename(1, "d", "a:1")
		return &next
	}
	for name, c := range map[string]struct {
		leaders func(old, next *placement.Map) *placement.Map
		want    error
	}{
		"lost":      {leaders: func(old, _ *placement.Map) *placement.Map { return old }},
		"committed": {leaders: func(_, next *placement.Map) *placement.Map { return next }},
		"beaten":    {leaders: func(old, _ *placement.Map) *placement.Map { return renamed(old) }},
		"hidden": {
			func(_, next *placement.Map) *placement.Map { return renamed(next) }, kv.ErrUncertain,
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, n := newLaggingAdmin(t)
			n.shards.Offer(n.leaders)
			n.election = func(next *placement.Map) { n.leaders = c.leaders(n.leaders, next) }
			_, err := a.AddLearner(t.Context(), "e", "e:1")
			if !errors.Is(err, c.want) || len(n.leaders.Nodes) != 4 {
				t.Errorf("%v, with the nodes %v", err, n.leaders.Nodes)
			}
		})
	}
}

// A refresh may bring a map that is as old as the one that was refused.
func TestChangeEndsIfRefreshBringsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, n := newLaggingAdmin(t)
		n.shards = placement.NewSource(n.leaders) // not the admin's
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := a.MoveNode(ctx, 2, "b:2"); !errors.Is(err, kv.ErrTimeout) {
			t.Error(err)
		}
	})
}

// A node that has lost the majority can't know whether its map is current. Only a member that
// joins again gets an answer.
func TestChangeWithoutLeader(t *testing.T) { virtual.Test(t, testChangeWithoutLeader) }

func testChangeWithoutLeader(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	for i := range 3 {
		c.stop(i)
	}
	c.configs[0].RequestTimeout = time.Second
	c.start(0)
	ctx, n := t.Context(), c.nodes[0]
	c.await("the threads", func() error {
		if n.threads.get() == nil {
			return errors.New("they have not started")
		}
		return nil
	})
	if err := n.RefreshMap(ctx); !errors.Is(err, kv.ErrNoLeader) {
		t.Errorf("a refresh: %v", err)
	}
	if _, err := n.DrainNode(ctx, 2, false); !errors.Is(err, kv.ErrNoLeader) {
		t.Errorf("nothing to do: %v", err)
	}
	err := n.RemoveNode(ctx, 9)
	if !errors.Is(err, kv.ErrNoLeader) || errors.Is(err, kv.ErrNodeNotFound) ||
		!strings.Contains(err.Error(), kv.ErrNodeNotFound.Error()) {
		t.Errorf("a refusal: %v", err)
	}
	m := n.namedMap()
	again := lifecycle.Newcomer{Name: m.Node(2).Name, Peer: m.Node(2).Peer, Joins: true}
	if id, isNew, err := n.addNode(ctx, again); id != 2 || isNew || err != nil {
		t.Errorf("a member joins again as %v, new %v: %v", id, isNew, err)
	}
}

// A node can be added at the address of one that is about to have left.
func TestAddWaitsForLeavingNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, n := newLaggingAdmin(t)
		a.cfg.RequestTimeout = 5 * time.Second
		n.leaders.Nodes[2].State = placement.NodeLeaving
		n.shards.Offer(n.leaders)
		if _, err := a.AddNode(t.Context(), "", "c:1"); !errors.Is(err, kv.ErrNodeExists) ||
			!strings.Contains(err.Error(), "is leaving") {
			t.Errorf("while it is leaving: %v", err)
		}
		left, err := n.leaders.Remove(3)
		if err != nil {
			t.Fatal(err)
		}
		n.leaders = &left
		time.AfterFunc(2*time.Second, func() { n.shards.Offer(&left) })
		n.refreshErr = kv.ErrTimeout // so that it can't learn of that sooner
		if id, err := a.AddNode(t.Context(), "", "c:1"); id != 4 || err != nil {
			t.Errorf("it got the ID %v: %v", id, err)
		}
	})
}
