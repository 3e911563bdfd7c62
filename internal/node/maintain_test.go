package node

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/kvtest"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestStanding: all nodes agree on who leads the system shard.
func TestStanding(t *testing.T) { virtual.Test(t, testStanding) }

func testStanding(t *testing.T) {
	c := newClusterOf(t, 3, Cluster{}, Config{Durability: DurabilityMemory})
	for i := range c.nodes {
		c.awaitReady(i)
	}
	c.await("all nodes know who leads", func() error {
		first := c.nodes[0].Standing()
		for i, n := range c.nodes {
			st := n.Standing()
			if st.Leader == 0 || st.Leader != first.Leader || st.Term != first.Term {
				return fmt.Errorf("%v leads in term %d, or %v in term %d", st.Leader, st.Term,
					first.Leader, first.Term)
			}
			if st.Node != kv.NodeID(i+1) || st.Cluster != n.dir.Desc.Cluster {
				return fmt.Errorf("node %d stands as %+v", i+1, st)
			}
		}
		return nil
	})
}

// TestMaintainer checks that a single node behaves as kv.Maintainer promises.
func TestMaintainer(t *testing.T) {
	c := newClusterOf(t, 1, Cluster{Shards: 2, SplitAt: [][]byte{[]byte("kvtest/s")}},
		Config{Durability: DurabilityMemory})
	c.awaitReady(0)
	kvtest.RunMaintainer(t, c.nodes[0])
}

// TestMoveLeader: a node's leaderships move to another node where that has a replica,
// and stay there.
func TestMoveLeader(t *testing.T) { virtual.Test(t, testMoveLeader) }

func testMoveLeader(t *testing.T) {
	c := newClusterOf(t, 4, Cluster{Shards: 3, SplitAt: [][]byte{{'g'}, {'p'}}},
		Config{Durability: DurabilityMemory, hooks: steady})
	c.awaitAll()
	c.await("the first node to lead", func() error {
		// A leadership that came to it only after the move would stay there.
		return errors.Join(c.led(1, kv.SystemShard), c.led(1, 1))
	})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for what, test := range map[string]struct {
		at   int
		to   kv.NodeID
		want error
	}{
		"from a follower":         {1, 1, kv.ErrNotLeader},
		"from who has no replica": {3, 1, kv.ErrNotLeader},
		"to a stranger":           {0, 9, kv.ErrBadTransferee},
		"to itself":               {0, 1, nil},
	} {
		if err := c.nodes[test.at].MoveLeader(ctx, test.to); !errors.Is(err, test.want) {
			t.Errorf("%s: %v", what, err)
		}
	}
	before := c.put(3, "a", "v")
	if err := c.nodes[0].MoveLeader(ctx, 3); err != nil {
		t.Fatal(err)
	}
	if err := c.led(3, kv.SystemShard); err != nil {
		t.Error(err)
	}
	c.await("all that the first node led to be led by the third", func() error {
		for _, s := range c.nodes[0].shardsOf(1) {
			if err := c.led(3, s.ID); err != nil && c.led(1, s.ID) == nil {
				return err
			}
		}
		return nil
	})
	// Not earlier: a shard that is changing its leader refuses writes that have a revision.
	if after := c.put(3, "b", "v"); after != before+1 {
		t.Errorf("a revision is skipped: %v follows %v", after, before)
	}
	if err := c.nodes[2].MoveLeader(ctx, 2); err != nil {
		t.Fatal(err)
	}
	if err := c.led(2, kv.SystemShard); err != nil {
		t.Error(err)
	}
}

// led returns an error if a node does not lead a shard, by its own status.
func (c *testCluster) led(node kv.NodeID, shard kv.ShardID) error {
	for _, s := range c.status(int(node - 1)).Shards {
		if s.ID == shard && s.Leader == node {
			return nil
		}
	}
	return fmt.Errorf("node %d does not lead %v", uint64(node), shard)
}
