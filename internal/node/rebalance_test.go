package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// awaitShares waits until the nodes' numbers of copies and leaderships, as the leaders
// of the shards report them, fulfil a condition.
func (c *testCluster) awaitShares(what string, fits func(copies, leads []int) bool) {
	c.t.Helper()
	c.await(what, func() error {
		copies, leads := make([]int, len(c.nodes)), make([]int, len(c.nodes))
		for _, n := range c.nodes {
			if n == nil {
				continue
			}
			st, err := n.Status(c.t.Context())
			if err != nil {
				return err
			}
			for _, s := range st.Shards {
				if s.Leader != st.Node || s.ID == kv.SystemShard {
					continue
				}
				leads[s.Leader-1]++
				for _, r := range s.Replicas {
					copies[r.Node-1]++
				}
			}
		}
		if !fits(copies, leads) {
			return fmt.Errorf("copies %v, leaders %v", copies, leads)
		}
		return nil
	})
}

// TestLostNodeIsReplaced: nobody reaches a node any more, and a spare one gets its
// copies. When it comes back it is spare itself.
func TestLostNodeIsReplaced(t *testing.T) { virtual.Test(t, testLostNodeIsReplaced) }

func testLostNodeIsReplaced(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newClusterOf(t, 3, Cluster{Shards: 1},
		Config{Durability: DurabilityOS, ReplaceAfter: 8 * time.Second})
	c.awaitAll()
	c.load(0, 100)
	c.join("n4")
	c.awaitAll()
	c.stop(1)
	c.await("an announcement", func() error {
		for _, i := range []int{0, 2, 3} {
			st, err := c.nodes[i].Status(t.Context())
			if err != nil {
				return err
			}
			if n := st.Nodes[1]; n.LostIn == 0 && !n.Lost {
				return fmt.Errorf("n%d says of it: %+v", i+1, n)
			}
		}
		return nil
	})
	c.awaitShares("another node with its copy", func(copies, _ []int) bool {
		return slices.Equal(copies, []int{1, 0, 1, 1})
	})
	c.load(3, 50)
	c.start(1)
	c.awaitAll()
	c.await("no copy on the old node", func() error {
		if st, err := c.nodes[1].Status(t.Context()); err != nil || len(st.Shards) > 0 {
			return fmt.Errorf("it has %+v, %v", st.Shards, err)
		}
		return nil
	})
	c.checkStopped()
}

// TestNewNodesGetShards: two nodes join a cluster of several shards, and get copies and
// leaders.
func TestNewNodesGetShards(t *testing.T) { virtual.Test(t, testNewNodesGetShards) }

func testNewNodesGetShards(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newTestCluster(t, 3, 5, DurabilityOS)
	c.awaitAll()
	c.load(0, 100)
	c.join("n4")
	c.join("n5")
	c.awaitShares("equal shares", func(copies, leads []int) bool {
		return slices.Equal(copies, []int{3, 3, 3, 3, 3}) &&
			slices.Equal(leads, []int{1, 1, 1, 1, 1})
	})
	c.load(4, 100)
	c.awaitAll()
	c.checkStopped()
}

// slowCopies is a cluster that n1 leads, and whose replicas follow the map after a while.
type slowCopies struct {
	clusterControl
	shards *placement.Source
	// placed is the map that the replicas follow, changed when the newest was made.
	placed  *placement.Map
	changed time.Time
	asked   int
}

func (c *slowCopies) Standing() kv.Standing   { return kv.Standing{Node: 1, Leader: 1} }
func (c *slowCopies) namedMap() placement.Map { return *c.shards.Map() }

func (c *slowCopies) changeMap(
	_ context.Context, change func(*placement.Map) (placement.Map, error),
) error {
	next, err := change(c.shards.Map())
	if errors.Is(err, errSkipChange) {
		return nil
	}
	if err == nil && next.Version() > c.shards.Map().Version() {
		c.shards.Offer(&next)
		c.changed = time.Now()
	}
	return err
}

func (c *slowCopies) Statuses(context.Context) ([]kv.StatusAnswer, error) {
	c.asked++
	if time.Since(c.changed) > time.Second {
		c.placed = c.shards.Map()
	}
	answers := []kv.StatusAnswer{{Node: 1}, {Node: 2}, {Node: 3}}
	shards := c.placed.ByID()
	for _, id := range slices.Sorted(maps.Keys(shards)) {
		st := kv.ShardStatus{ID: id}
		for _, node := range shards[id].Nodes {
			st.Replicas = append(st.Replicas, kv.ReplicaStatus{Node: node})
			if own := &answers[node-1].Status; node != 1 {
				own.Shards = append(own.Shards, kv.ShardStatus{ID: id})
			}
		}
		answers[0].Status.Shards = append(answers[0].Status.Shards, st)
	}
	return answers, nil
}

// TestCopiesReturnWithoutIdlePauses: after the end of a drain the first copy is planned at
// once, and each further one when the last is complete. At rest the nodes are seldom asked.
func TestCopiesReturnWithoutIdlePauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		layout := placement.Layout{Shards: 3, Replicas: 3, Nodes: []kv.NodeID{1, 2, 3}}
		m, err := layout.Build()
		m.System.Replicas = 3
		for _, id := range layout.Nodes {
			m.Nodes = append(m.Nodes, placement.Node{ID: id, Name: id.String(), Peer: id.String()})
		}
		if err == nil {
			m, err = m.Drain(3, placement.NewReports([]kv.StatusAnswer{{Node: 1}, {Node: 2}}))
		}
		if err != nil {
			t.Fatal(err)
		}
		c := &slowCopies{shards: placement.NewSource(&m)}
		r := &resources{shards: c.shards, log: slog.New(slog.DiscardHandler)}
		r.cfg.hooks.clock = func() wire.Instant { return wire.Instant(time.Now().UnixNano()) }
		p := &rebalancer{resources: r, cluster: c}
		run := func(seconds int) {
			for range seconds {
				p.step(t.Context())
				time.Sleep(time.Second)
			}
		}
		if run(11); c.asked != 2 {
			t.Errorf("at rest the nodes were asked %d times in 11 s", c.asked)
		}
		err = c.changeMap(t.Context(), func(m *placement.Map) (placement.Map, error) {
			return m.Refill(3)
		})
		if run(8); err != nil || len(c.shards.Map().ShardsOn(3)) != 4 {
			t.Errorf("after 8 s n3 has %d of 4 shards, %v", len(c.shards.Map().ShardsOn(3)), err)
		}
	})
}

// Only a node that has copies is told to lose them.
func TestLossNeedsCopies(t *testing.T) {
	t.Parallel()
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	p := rebalancer{
		resources: &resources{shards: placement.NewSource(&m)},
		losses:    map[kv.NodeID]time.Duration{1: time.Minute, 2: time.Minute, 3: 0},
	}
	for st, want := range map[kv.NodeStatus]int64{
		{ID: 1, Name: "has-copies"}: 60, {ID: 2, Name: "has-none"}: 0, {ID: 3}: 0,
	} {
		if p.addLoss(&st); st.LostIn != want || st.Lost {
			t.Errorf("%+v", st)
		}
	}
}

// A learner of the system shard names its last leader for ever, also one that is down.
func TestLossesEndWithTheirLeader(t *testing.T) { virtual.Test(t, testLossesEndWithTheirLeader) }

func testLossesEndWithTheirLeader(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	n := c.nodes[0]
	c.stop(2)
	c.await("n3 to be missed", func() error {
		if n.transport.Connected(3) {
			return errors.New("it is connected")
		}
		return nil
	})
	p := rebalancer{
		resources: n.resources, statuses: n.statuses,
		losses: map[kv.NodeID]time.Duration{2: time.Minute},
	}
	if p.askLosses(t.Context(), 3); len(p.losses) > 0 {
		t.Errorf("the losses are still %v", p.losses)
	}
}
