package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// TestOldShardMap: a node whose shard map is behind asks the wrong shard, is refused,
// and learns the newer map. Its clients notice nothing, and neither do its watches.
func TestOldShardMap(t *testing.T) {
	c := newTestCluster(t, 1, 2, DurabilityMemory)
	c.awaitReady(0)
	n := c.nodes[0]
	first := n.shards.Map()
	border := first.Shards[1].Range.Start
	// In the old map, shard 1 has another start and end than it really has.
	version := func(v uint64, border []byte) *placement.Map {
		m := &placement.Map{System: first.System, Shards: slices.Clone(first.Shards)}
		m.System.Epoch, m.Shards[0].Epoch, m.Shards[1].Epoch = v, v, v
		m.Shards[0].Range.End, m.Shards[1].Range.Start = border, border
		return m
	}
	s, err := n.Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Add(kv.WatchRequest{}); err != nil {
		t.Fatal(err)
	}
	var puts, events []string
	put := func(round int) {
		for _, key := range []string{"\x10", string(border), "\xf0"} {
			value := fmt.Sprint(round)
			c.put(0, key, value)
			puts = append(puts, key+value)
			if got := c.get(0, key); got != value {
				t.Errorf("%q is %q, want %q", key, got, value)
			}
		}
	}
	put(0)
	for round, wrong := range [][]byte{{0x05}, {0xfe}} {
		old, current := version(uint64(2*round+2), wrong), version(uint64(2*round+3), border)
		b := n.engine.NewBatch()
		if err := errors.Join(placement.StoreMap(b, *current), b.Commit()); err != nil {
			t.Fatal(err)
		}
		if !n.shards.Offer(old) {
			t.Fatal("the old map is not taken")
		}
		put(round + 1)
		all, err := n.Range(t.Context(), kv.RangeRequest{})
		if err != nil || len(all.KVs) != 3 {
			t.Errorf("%d keys, %v", len(all.KVs), err)
		}
		if got := n.shards.Map().Version(); got != current.Version() {
			t.Errorf("the node has version %d, want %d", got, current.Version())
		}
	}
	for len(events) < len(puts) {
		for _, e := range c.next(s).Events {
			events = append(events, string(e.KV.Key)+string(e.KV.Value))
		}
	}
	if !slices.Equal(events, puts) {
		t.Errorf("the watch got %q, want %q", events, puts)
	}
}
