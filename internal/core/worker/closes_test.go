package worker

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

// A shard that lags is asked to close at the second look. Then the next one is at the first.
func TestLaggingShardsAreAskedToClose(t *testing.T) {
	s := newScene(t, 4, placement.Layout{Nodes: []kv.NodeID{1, 2, 3}, Shards: 3, Replicas: 3})
	defer s.close()
	s.network = func(*replica.Send) {}
	closes := &s.worker.closes
	look := func(shard kv.ShardID, want bool) {
		t.Helper()
		closes.noteLag(s.now, shard, 5, 6)
		if asked := closes.calls[shard] != nil; asked != want {
			t.Errorf("shard %v is asked: %v", shard, asked)
		}
	}
	look(1, false)
	s.now += lagPause
	look(1, true)
	look(2, true)
	s.now += 2 * lagPause
	look(3, false)
}
