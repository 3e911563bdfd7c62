package node

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestStoppingLeaderAnswers: a leader that has to stop has writes in flight for clients
// of other nodes. All of them are answered, and none has an unknown outcome. That is also so
// if it has lost its leaderships a moment before.
func TestStoppingLeaderAnswers(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testStoppingLeaderAnswers)
}

func testStoppingLeaderAnswers(t *testing.T) {
	// So that many writes are in flight when the next leader is elected.
	disk := faultfs.New(vfs.Default, 1)
	disk.Inject(faultfs.Fault{Ops: faultfs.Sync, Files: "/log/", Delay: 20 * time.Millisecond})
	hooks := testHooks{fs: disk, handoverMax: giveUp}
	c := newClusterOf(t, 3, Cluster{Shards: 1}, Config{hooks: hooks})
	c.awaitAll()
	for round := range 4 {
		leader := c.leader(0)
		var clients sync.WaitGroup
		var puts atomic.Int64
		var ended atomic.Bool
		for client := range 32 {
			node := c.nodes[(leader+1+client%2)%3]
			clients.Go(func() {
				for n := 0; !ended.Load(); n++ {
					put := kv.PutRequest{Key: fmt.Appendf(nil, "%d/%d", client, n)}
					if _, err := kv.Put(t.Context(), node, put); err != nil {
						t.Errorf("put while n%d stops: %v", leader+1, err)
						return
					}
					puts.Add(1)
				}
			})
		}
		awaitPuts := func(more int64) {
			least := puts.Load() + more
			c.await("puts", func() error {
				if n := puts.Load(); n < least && !t.Failed() {
					return fmt.Errorf("%d of %d puts", n, least)
				}
				return nil
			})
		}
		awaitPuts(100)
		for _, thread := range c.nodes[leader].threads.get() {
			for round%2 == 1 && thread.isNeeded(t.Context()) {
				virtual.Wait(100 * time.Microsecond)
			}
		}
		c.stop(leader)
		awaitPuts(100)
		ended.Store(true)
		clients.Wait()
		c.start(leader)
		c.awaitAll()
	}
}

// leader returns the index of the node that leads the first shard of keys, as node i
// knows. It waits for one: a node that has just started takes its leaderships back.
func (c *testCluster) leader(i int) (leader int) {
	c.t.Helper()
	c.await("a leader", func() error {
		for _, shard := range c.status(i).Shards {
			if shard.ID != kv.SystemShard && shard.Leader != 0 {
				leader = int(shard.Leader) - 1
				return nil
			}
		}
		return errors.New("none is known")
	})
	return leader
}
