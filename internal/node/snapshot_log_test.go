package node

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestLogForSnapshotIsBounded: a shard is written faster than it is copied. Its log is kept for
// the receiver while the disk has room for it, and no longer.
func TestLogForSnapshotIsBounded(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testLogForSnapshotIsBounded)
}

func testLogForSnapshotIsBounded(t *testing.T) {
	bounds := replica.DefaultBounds()
	bounds.LogKeepBytes = 64 << 10
	checks := make(chan struct{})
	c := newClusterOf(t, 1, Cluster{Replicas: 3}, Config{
		Durability: DurabilityMemory, Workers: 1, SnapshotRate: 1 << 10,
		hooks: testHooks{
			bounds: bounds, memtableBytes: mib,
			snapshotChecks: map[kv.ShardID]chan struct{}{1: checks},
		},
	})
	c.awaitReady(0)
	leader, value := c.nodes[0], noise(256<<10)
	write := func(bytes int) {
		for i := range bytes / len(value) {
			c.put(0, fmt.Sprint("k", i), string(value))
		}
	}
	kept := func() (bytes int64) {
		leader.threads.get()[0].call(t.Context(), func(_ wire.Instant, w *worker.Worker) {
			bytes = w.Snapshots().KeptBytes(1)
		})
		return bytes
	}
	check := func() {
		t.Helper()
		for range 2 { // the sender takes the second value once it has passed the first check
			select {
			case checks <- struct{}{}:
			case <-time.After(patience):
				t.Fatal("no snapshot is being sent")
			}
		}
	}
	write(mib)
	c.join("n2")
	c.await("a snapshot to be sent", func() error {
		if write(len(value)); kept() < 4*mib {
			return errors.New("the log is not kept")
		}
		return nil
	})
	check() // the growth counts from the first check on
	write(40 * mib)
	if check(); kept() < 40*mib {
		t.Fatalf("only %d bytes are kept while there is room", kept())
	}
	leader.dir.FS.(*vfs.MemFS).TestingSetDiskUsage(vfs.DiskUsage{
		AvailBytes: (256 + 1) * mib, TotalBytes: 10 << 30,
	})
	c.await("the log to be dropped, without further writes", func() error {
		if kept() > 8*mib {
			return fmt.Errorf("%d bytes are kept", kept())
		}
		return nil
	})
}
