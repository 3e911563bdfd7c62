package node

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// TestReadyWithShardsOfSplits: a node that returns empty is ready only with all its shards, also
// those that its first map does not have. Operators restart the next node then.
func TestReadyWithShardsOfSplits(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ nodes, emptied int }{
		"with the system shard": {3, 0}, "without it": {4, 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClusterOf(t, test.nodes, Cluster{Shards: 2, Replicas: 3}, Config{
				Durability: DurabilityMemory, Upkeep: Upkeep{SnapshotRate: 1 << 20},
			})
			c.awaitAll()
			for i := range 3 {
				key := fmt.Appendf(nil, "\xf0%d", i)
				c.put(1, string(key), string(make([]byte, 512<<10)))
				if _, err := c.nodes[1].SplitShard(t.Context(), key); err != nil {
					t.Fatal(err)
				}
			}
			c.stop(test.emptied)
			before := c.nodes[1].shards.Map()
			c.start(test.emptied)
			c.awaitReady(test.emptied)
			st := c.status(test.emptied)
			// The balance may move shards meanwhile.
			after := c.nodes[1].shards.Map().ByID()
			for _, s := range before.ShardsOn(st.Node) {
				isFull := func(r kv.ShardStatus) bool { return r.ID == s.ID && !r.Joining }
				stays := slices.Equal(after[s.ID].Nodes, s.Nodes)
				if stays && !slices.ContainsFunc(st.Shards, isFull) {
					t.Errorf("it is ready without a full copy of shard %v", s.ID)
				}
			}
		})
	}
}

// TestStartedNodeWaitsForNewShards: a shard that is new in its map may be missing only on a node
// that has had all its copies.
func TestStartedNodeWaitsForNewShards(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	n, before := c.nodes[0], c.status(0).Shards
	if _, err := n.SplitShard(t.Context(), []byte("m")); err != nil {
		t.Fatal(err)
	}
	if waiting, _ := n.notReady(before); waiting != "" {
		t.Errorf("a node that was ready waits for %q", waiting)
	}
	c.stop(0) // or it may look at its status, and set hadCopies again
	n.hadCopies.Store(false)
	waiting, _ := n.notReady(before)
	if !strings.Contains(waiting, "the data of shard 2") || n.holdsAll(before) {
		t.Errorf("a node that has just started waits for %q", waiting)
	}
}

// TestReadyOnlyByCurrentMap: a node without the system shard may have all shards of an old map.
func TestReadyOnlyByCurrentMap(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 2, Cluster{Shards: 2, Replicas: 1}, Config{Durability: DurabilityOS})
	c.awaitAll()
	n, shards := c.nodes[1], c.status(1).Shards
	c.stop(1) // or it may look at its status, and set hadCopies again
	n.systemState.Store(&worker.SystemState{Leader: 1})
	n.hadCopies.Store(false)
	for _, confirmed := range []bool{false, true} {
		n.mapKeeper.confirmed.Store(confirmed)
		waiting, _ := n.notReady(shards)
		if (waiting == "") != confirmed || n.hadCopies.Load() != confirmed {
			t.Errorf("with a map that is confirmed (%v) it waits for %q", confirmed, waiting)
		}
	}
}

// TestReadyWithChildOfUnfinishedSplit: the map lists the child only some time after the split.
func TestReadyWithChildOfUnfinishedSplit(t *testing.T) {
	t.Parallel()
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
	if err == nil {
		m, err = m.PlanSplit([]byte("m"))
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		end  []byte // of the parent's replica
		want []kv.ShardID
	}{{nil, []kv.ShardID{0, 1}}, {[]byte("m"), []kv.ShardID{0, 1, 2}}} {
		here := map[kv.ShardID]*kv.ShardStatus{1: {ID: 1, End: test.end}}
		if got := dueShards(m.ShardsOn(1), here, true); !slices.Equal(got, test.want) {
			t.Errorf("with a parent up to %q the node needs %v", test.end, got)
		}
	}
}
