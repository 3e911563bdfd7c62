package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestGrownShardsAreSplit: shards are split into halves until they are small enough,
// and then no more. Once their keys are deleted they are merged.
func TestGrownShardsAreSplit(t *testing.T) { virtual.Test(t, testGrownShardsAreSplit) }

func testGrownShardsAreSplit(t *testing.T) {
	suite.SkipUnlessLong(t)
	// The values stay in tables: the sizes of those in blob files are known only to a MiB.
	const limit, keys, valueBytes = 2 << 20, 3200, 1000
	c := newClusterOf(t, 1, Cluster{Shards: 1}, Config{
		Durability: DurabilityOS, AutoSplitBytes: limit, ReplaceAfter: time.Second,
		hooks: testHooks{memtableBytes: 32 << 10, sizesPause: time.Second},
	})
	c.awaitAll()
	n := c.nodes[0]
	random := rand.NewChaCha8([32]byte{})
	for i := range keys {
		value := make([]byte, valueBytes)
		_, _ = random.Read(value)
		// The keys come in no order, so that a split before the last one has the same middle.
		put := kv.PutRequest{Key: fmt.Appendf(nil, "%04d", i*1237%keys), Value: value}
		if _, err := kv.Put(t.Context(), n, put); err != nil {
			t.Fatal(err)
		}
	}
	c.await("two shards", func() error {
		st, err := n.Status(t.Context())
		if err != nil || len(st.Shards) != 3 {
			return fmt.Errorf("%+v, %w", st.Shards, err)
		}
		for _, s := range st.Shards[1:] {
			if s.Bytes < limit/2 || s.Bytes >= limit || s.Middle != nil {
				return fmt.Errorf("%v has %d bytes, and the middle %q", s.ID, s.Bytes, s.Middle)
			}
		}
		return nil
	})
	got, err := n.Range(t.Context(), kv.RangeRequest{CountOnly: true})
	if err != nil || got.Count != keys {
		t.Errorf("%d keys, %v", got.Count, err)
	}
	deleted, err := kv.Delete(t.Context(), n, kv.DeleteRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.Compact(t.Context(), deleted.Revision); err != nil {
		t.Fatal(err)
	}
	c.await("one shard", func() error {
		st, err := n.Status(t.Context())
		if err != nil || len(st.Shards) != 2 {
			return fmt.Errorf("%+v, %w", st.Shards, err)
		}
		return nil
	})
}

// TestShardIsSplitAmongFewLargeKeys: nearly all bytes are in the versions of four neighbouring
// keys, among many small ones.
func TestShardIsSplitAmongFewLargeKeys(t *testing.T) {
	virtual.Test(t, testShardIsSplitAmongFewLargeKeys)
}

func testShardIsSplitAmongFewLargeKeys(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newClusterOf(t, 1, Cluster{Shards: 1}, Config{
		Durability:     DurabilityOS,
		AutoSplitBytes: 1 << 20, ReplaceAfter: time.Second,
		hooks: testHooks{memtableBytes: 32 << 10, sizesPause: time.Second},
	})
	c.awaitAll()
	n := c.nodes[0]
	random := rand.NewChaCha8([32]byte{})
	for i := range 3700 {
		put := kv.PutRequest{Key: fmt.Appendf(nil, "%03d", i)}
		if i >= 500 {
			put = kv.PutRequest{Key: fmt.Appendf(nil, "100/%d", i%4), Value: make([]byte, 1000)}
			_, _ = random.Read(put.Value)
		}
		if _, err := kv.Put(t.Context(), n, put); err != nil {
			t.Fatal(err)
		}
	}
	c.await("a split between the large keys", func() error {
		m := n.shards.Map()
		if m.Locate([]byte("100/0")).ID == m.Locate([]byte("100/3")).ID {
			return fmt.Errorf("the map is %v", m)
		}
		return nil
	})
}

// TestBusyShardIsSplit: a small shard with many writes is split in the middle of them, and
// the parts get different leaders.
func TestBusyShardIsSplit(t *testing.T) { virtual.Test(t, testBusyShardIsSplit) }

func testBusyShardIsSplit(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newClusterOf(t, 2, Cluster{Shards: 1, Replicas: 1}, Config{
		Durability:     DurabilityOS,
		AutoSplitBytes: 1 << 30, AutoSplitLoad: 10, ReplaceAfter: 10 * time.Second,
		hooks: testHooks{sizesPause: time.Second},
	})
	c.awaitAll()
	ctx, cancel := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer cancel()
	for range 8 {
		writers.Go(func() {
			for ctx.Err() == nil {
				key := fmt.Appendf(nil, "%03d", rand.IntN(1000))
				_, _ = kv.Put(ctx, c.nodes[0], kv.PutRequest{Key: key}) // only the load matters
				<-time.After(20 * time.Millisecond)
			}
		})
	}
	c.await("two shards on two nodes", func() error {
		m := c.nodes[0].shards.Map()
		if len(m.Shards) != 2 || m.Shards[0].Nodes[0] == m.Shards[1].Nodes[0] {
			return fmt.Errorf("the map is %v", m)
		}
		if at := string(m.Shards[1].Range.Start); at < "100" || at > "900" {
			t.Errorf("split at %s", at)
		}
		return nil
	})
}
