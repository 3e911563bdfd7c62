package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func TestSnapshotEndsBeforeTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reserve = 40 * mib
		free, stored, replaces := int64(0), int64(0), false
		room := snapshotRoom{measure: func() (int64, int64) { return free - stored, reserve }}
		// try receives a snapshot of 100 MiB, of which it expects so much to be stored.
		try := func(freeMiB, wantMiB int64) {
			t.Helper()
			free, stored = freeMiB*mib, 0
			pair := transport.Pair{Value: make([]byte, mib)}
			pairs, err := room.admit(7, replaces, func(yield func(transport.Pair, error) bool) {
				for i := 0; i < 100 && yield(pair, nil); i++ {
					stored += mib
				}
			})
			if err == nil {
				for _, err = range pairs {
					if err != nil {
						break
					}
				}
			}
			lacks := wantMiB < 100
			if stored != wantMiB*mib || errors.Is(err, kv.ErrNoSpace) != lacks ||
				slices.Contains(room.lacking(), 7) != lacks {
				t.Errorf("with %d MiB free, %d are stored: %v; no room for %v", freeMiB,
					stored/mib, err, room.lacking())
			}
		}
		try(100, 55)
		try(105, 0)
		time.Sleep(noRoomPause)
		try(105, 59)
		try(150, 100)
		try(30, 0)
		time.Sleep(noRoomPause)
		replaces = true
		try(30, 16)
	})
}

// A node whose disk is too small gets no copy and says so, and puts go on, also through it.
// Either remedy ends the finding.
func TestNodeWithoutRoomStopsNoPuts(t *testing.T) {
	t.Parallel()
	for _, remedy := range []string{"enlarged", "drained"} {
		virtual.Run(t, remedy, func(t *testing.T) {
			c, small, disk := joinWithoutRoom(t)
			c.awaitFinding(verdict.NoRoomForCopy)
			c.put(0, "a", "v")
			c.put(small, "b", "v")
			if remedy == "enlarged" {
				disk.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 8 << 30, TotalBytes: 10 << 30})
				c.awaitCopies(2)
			} else if _, err := c.nodes[0].DrainNode(t.Context(), 2, true); err != nil {
				t.Fatal(err)
			}
			c.awaitEndOf(verdict.NoRoomForCopy)
			c.put(small, "c", "v")
		})
	}
}

// joinWithoutRoom returns a cluster of two nodes, and the index and the disk of the one that has no
// room for its copies.
func joinWithoutRoom(t *testing.T) (*testCluster, int, *vfs.MemFS) {
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	small, disk := c.planJoin("small"), vfs.NewMem()
	disk.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 100 * mib, TotalBytes: 10 << 30})
	c.configs[small].hooks.fs = disk
	c.start(small)
	c.await("both copies not to fit", func() error {
		if got := c.status(small).Storage.NoRoomFor; !slices.Equal(got, []kv.ShardID{0, 1}) {
			return fmt.Errorf("there is no room for %v", got)
		}
		return nil
	})
	c.nodes[small].space.measure(c.nodes[small].dir, c.nodes[small].engine, 0)
	return c, small, disk
}
