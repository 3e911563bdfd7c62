package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestReadyAfterShardHasMovedAway: n1 returns empty while its shard moves to n4. The shard would
// not survive the restart of n2 before n4 has its copy.
func TestReadyAfterShardHasMovedAway(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testReadyAfterShardHasMovedAway)
}

func testReadyAfterShardHasMovedAway(t *testing.T) {
	c := emptiedDuringMove(t)
	c.awaitReady(0)
	c.stop(1)
	c.put(2, "after", "two of three copies are left")
}

// A restart with the new directory does not end that wait.
func TestRestartKeepsWaitForFormerShards(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRestartKeepsWaitForFormerShards)
}

func testRestartKeepsWaitForFormerShards(t *testing.T) {
	c := emptiedDuringMove(t)
	c.awaitRole(0, wire.RoleReplacement)
	c.await("n1 to start its workers", func() error {
		if c.nodes[0].threads.get() == nil {
			return errors.New("it has not")
		}
		return nil
	})
	c.stop(0)
	c.start(0)
	c.awaitReady(0)
	c.stop(1)
	c.put(2, "after", "two of three copies are left")
}

// emptiedDuringMove returns four nodes, of which n1 has just started empty. Its shard moves to n4,
// which takes seconds.
func emptiedDuringMove(t *testing.T) *testCluster {
	t.Helper()
	c := newClusterOf(t, 4, Cluster{Shards: 1, Replicas: 3}, Config{
		Durability: DurabilityOS, SnapshotRate: 1 << 20,
	})
	c.awaitAll()
	value := make([]byte, 1<<20)
	for i := range 8 {
		_, _ = rand.Read(value)
		c.put(1, fmt.Sprint(i), string(value))
	}
	// Two copies answered the puts. A move is refused while the third is silent.
	c.await("the move to be accepted", func() error {
		_, err := c.nodes[1].MoveShard(t.Context(), kv.ShardMove{Shard: 1, From: 1, To: 4})
		if err != nil && !errors.Is(err, kv.ErrConflict) {
			t.Fatal(err)
		}
		return err
	})
	c.startEmptyAsking(0, 1)
	return c
}

func TestNewNodeHasNoFormerShards(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	if added := c.join("n4"); !c.nodes[added].former.isNew {
		t.Error("n4 does not know that it is new")
	}
	c.startEmptyAsking(3, 0)
	if c.nodes[3].former.isNew {
		t.Error("n4 takes itself for new with its second directory")
	}
}

func TestLackingShards(t *testing.T) {
	t.Parallel()
	m := &placement.Map{Shards: []placement.Shard{{ID: 1, Nodes: []kv.NodeID{2, 3, 4}}}}
	led := func(shard kv.ShardID, term uint64, voters ...kv.NodeID) kv.ShardStatus {
		s := kv.ShardStatus{ID: shard, Term: term}
		for id := kv.NodeID(1); id <= 5; id++ {
			s.Replicas = append(s.Replicas, kv.ReplicaStatus{
				Node: id, Learner: !slices.Contains(voters, id),
			})
		}
		return s
	}
	type shards = []kv.ShardStatus
	system := led(0, 1, 2)
	for name, test := range map[string]struct {
		own, others shards
		down        kv.NodeID
		err         error
		want        string
	}{
		"moved":               {others: shards{system, led(1, 1, 2, 3, 4)}, want: "[] true"},
		"moves from another":  {others: shards{system, led(1, 1, 2, 3, 5)}, want: "[] true"},
		"two voters":          {others: shards{system, led(1, 1, 2, 3)}, want: "[s1] true"},
		"its old vote counts": {others: shards{system, led(1, 1, 1, 2, 3, 4)}, want: "[s1] true"},
		"no leader":           {others: shards{system}, want: "[s1] true"},
		"a node is down":      {others: shards{system, led(1, 1, 2, 3)}, down: 4, want: "[] true"},
		"no system shard":     {others: shards{led(1, 1, 2, 3, 4)}, want: "[] false"},
		"it has a copy": {
			own: shards{{ID: 1}}, others: shards{system, led(1, 1, 1, 2, 3)}, want: "[] true",
		},
		"a deposed leader": {
			others: shards{system, led(1, 2, 2, 3), led(1, 1, 2, 3, 5)}, want: "[s1] true",
		},
	} {
		other := kv.Status{Shards: test.others}
		for id := kv.NodeID(1); id <= 5; id++ {
			other.Nodes = append(other.Nodes, kv.NodeStatus{ID: id, Connected: id != test.down})
		}
		lacking, ok := lackingShards(m, []kv.StatusAnswer{
			{Node: 1, Status: kv.Status{Shards: test.own}}, {Node: 2, Status: other, Err: test.err},
		})
		if got := fmt.Sprint(lacking, ok); got != test.want {
			t.Errorf("%s: %s, want %s", name, got, test.want)
		}
	}
}
