package node

import (
	"crypto/rand"
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
)

// TestReadyAfterShardHasMovedAway: n1 returns empty while its shard moves to n4. The shard would
// not survive the restart of n2 before n4 has its copy.
func TestReadyAfterShardHasMovedAway(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 4, Cluster{Shards: 1, Replicas: 3}, Config{
		Durability: DurabilityMemory, Upkeep: Upkeep{SnapshotRate: 1 << 20},
	})
	c.awaitAll()
	value := make([]byte, 1<<20)
	for i := range 8 {
		_, _ = rand.Read(value)
		c.put(1, fmt.Sprint(i), string(value))
	}
	move := kv.ShardMove{Shard: 1, From: 1, To: 4}
	if _, err := c.nodes[1].MoveShard(t.Context(), move); err != nil {
		t.Fatal(err)
	}
	c.stop(0)
	c.start(0)
	c.awaitReady(0)
	c.stop(1)
	c.put(2, "after", "two of three copies are left")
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
		"an earlier version":  {err: errNoStatus, want: "[] true"},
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
