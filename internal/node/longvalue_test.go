package node

import (
	"context"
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
