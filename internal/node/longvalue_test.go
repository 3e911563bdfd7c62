package node

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestTheLongestValue: one small node accepts it. The other has the default limit, and each holds
// one shard, so requests, responses and events cross the network.
func TestTheLongestValue(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := planCluster(t, 2, Cluster{Shards: 2, Replicas: 1},
		Config{Limits: kv.DefaultLimits, MemoryBytes: 128 << 20, hooks: steady})
	c.configs[0].Limits.RequestBytesMax = RequestBytesCeil
	c.start(0)
	c.start(1)
	c.awaitReady(0)
	c.awaitReady(1)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	value := strings.Repeat("v", RequestBytesCeil-1)
	for _, key := range []string{"a", "\xf0"} {
		c.put(0, key, value)
		rev := c.put(0, key, value)
		if got := c.get(1, key); got != value {
			t.Fatalf("%q has %d bytes", key, len(got))
		}
		stream, err := c.nodes[1].Watch(ctx)
		if err != nil {
			t.Fatal(err)
		}
		_, err = stream.Add(kv.WatchRequest{From: rev, PrevKV: true})
		var got kv.WatchResponse
		for err == nil && len(got.Events) == 0 {
			got, err = stream.Next(ctx)
		}
		if err != nil || string(got.Events[0].Prev.Value) != value {
			t.Errorf("the event of %q lacks its previous value: %v", key, err)
		}
		stream.Close()
	}
}

// A transaction that exceeds its BytesMax has no effect, and runs again with the next one.
func TestTransactionGrowsItsBound(t *testing.T) {
	t.Parallel()
	c := planCluster(t, 2, Cluster{Shards: 2, Replicas: 1}, Config{hooks: steady})
	c.start(0)
	c.start(1)
	c.awaitReady(0)
	c.awaitReady(1)
	const low, high = "a", "\xf0"
	c.put(0, low, strings.Repeat("v", 1000))
	c.put(0, high, strings.Repeat("v", 1000))
	get := func(key string) kv.Op {
		return kv.Op{Range: &kv.RangeRequest{Range: kv.PointRange([]byte(key))}}
	}
	keep := func(key string) kv.Op {
		return kv.Op{Put: &kv.PutRequest{Key: []byte(key), IgnoreValue: true}}
	}
	version := int64(1)
	for _, ops := range [][]kv.Op{
		{get(low)},
		{get(high)},
		{get(low), get(high)},
		{keep(low)},
		{keep(low), get(high)},
		{keep(low), keep(high)},
	} {
		req := kv.TxnRequest{Success: ops, BytesMax: 500}
		if _, err := c.nodes[0].Txn(t.Context(), req); !errors.Is(err, kv.ErrTooLarge) {
			t.Errorf("%d operations that can't grow: %v", len(ops), err)
		}
		kv.DefaultLimits.Measure(&req)
		bounds := []int{900, 5000}
		req.Shape.Grow = func() (next int, _ error) {
			next, bounds = bounds[0], bounds[1:]
			return next, nil
		}
		resp, err := c.nodes[0].Txn(t.Context(), req)
		if err != nil || len(bounds) > 0 {
			t.Fatalf("%v, with the bounds %v left", err, bounds)
		}
		if put := resp.Results[0].Put; put != nil {
			if version++; put.Version != version {
				t.Errorf("the version is %d, want %d", put.Version, version)
			}
		}
	}
}
