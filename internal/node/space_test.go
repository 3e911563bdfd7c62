package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

const mib = 1 << 20

// tryPut puts a key through a node, and returns the error.
func (c *testCluster) tryPut(i int, key string) error {
	_, err := kv.Put(c.t.Context(), c.nodes[i], kv.PutRequest{
		Key: []byte(key), Value: []byte("v"),
	})
	return err
}

// refuses returns an error if a node accepts puts.
func (c *testCluster) refuses(i int) error {
	if err := c.tryPut(i, "refused?"); !errors.Is(err, kv.ErrNoSpace) {
		return fmt.Errorf("node %d puts: %v", i+1, err)
	}
	return nil
}

// setFree sets the free space of a node's disk, which has a reserve of 256 MiB.
func (c *testCluster) setFree(i int, bytes uint64) {
	c.nodes[i].dir.FS.(*vfs.MemFS).TestingSetDiskUsage(vfs.DiskUsage{
		AvailBytes: bytes, TotalBytes: 10 << 30,
	})
}

// TestFullDisk: one full disk is one failed node. With two of three, all nodes refuse puts and take
// deletes, until there is room again.
func TestFullDisk(t *testing.T) { virtual.Test(t, testFullDisk) }

func testFullDisk(t *testing.T) {
	c := newClusterOf(t, 3, Cluster{}, Config{Durability: DurabilityMemory})
	c.awaitAll()
	c.setFree(0, 100*mib)
	for i, n := range c.nodes {
		c.await("the finding", func() error {
			if found := n.Findings(); !found.Has(1, health.DiskFull) {
				return fmt.Errorf("node %d finds %v", i+1, found)
			}
			return nil
		})
		c.await("puts to be taken", func() error { return c.tryPut(i, "a") })
		if alarms := c.status(i).Alarms; len(alarms) > 0 || c.get(i, "a") != "v" {
			t.Errorf("node %d lacks the key, or has alarms %v", i+1, alarms)
		}
	}
	c.setFree(1, 100*mib)
	for i, n := range c.nodes {
		c.await("puts to be refused", func() error { return c.refuses(i) })
		if err := c.tryPut(i, "a"); !strings.Contains(err.Error(), "node n1") {
			t.Errorf("it does not tell which node is full: %v", err)
		}
		if st := c.status(i); len(st.Alarms) != 2 || st.PartlyFull {
			t.Errorf("node %d has alarms %v, partly full is %t", i+1, st.Alarms, st.PartlyFull)
		}
		if _, err := n.LeaseGrant(t.Context(), kv.LeaseGrantRequest{}); !errors.Is(
			err, kv.ErrNoSpace) {
			t.Errorf("node %d grants a lease: %v", i+1, err)
		}
	}
	c.await("a delete and a compaction", func() error {
		deleted, err := kv.Delete(t.Context(), c.nodes[0], kv.DeleteRequest{})
		if err == nil {
			_, err = c.nodes[0].Compact(t.Context(), deleted.Revision)
		}
		return err
	})
	c.setFree(0, 8<<30)
	for i := range c.nodes {
		c.await("puts to be taken", func() error { return c.tryPut(i, "b") })
	}
}

// TestQuota: an engine above its quota raises the alarm, and deletions and
// compaction make room.
func TestQuota(t *testing.T) {
	t.Parallel()
	const quota = 24 * mib
	c := newClusterOf(t, 1, Cluster{}, Config{
		Durability: DurabilityMemory, QuotaBytes: quota,
		hooks: testHooks{memtableBytes: 1 << 20},
	})
	c.awaitReady(0)
	n := c.nodes[0]
	value := noise(64 << 10)
	var err error
	keys := 0
	for ; err == nil && keys < 4*quota/len(value); keys++ {
		key := fmt.Appendf(nil, "k%d", keys)
		_, err = kv.Put(t.Context(), n, kv.PutRequest{Key: key, Value: value})
		if keys*len(value) > quota-2*mib {
			n.space.measure(n.dir, n.engine, quota) // so that it is exceeded only a little
		}
	}
	if !errors.Is(err, kv.ErrNoSpace) {
		t.Fatalf("the quota is not kept: %v", err)
	}
	// Over its quota the node flushes, and memtables take more room than their files.
	const memtables = 4 * mib
	status := c.status(0)
	if s := status.Storage; s.QuotaBytes != quota || s.Bytes <= quota-memtables ||
		s.Bytes > 3*quota || s.InUseBytes > s.Bytes {
		t.Errorf("the status has %+v", s)
	}
	// That is too little for the engine to write its files again.
	var deleted kv.TxnResponse
	for i := 0; i < keys; i += 6 {
		req := kv.DeleteRequest{Range: kv.PointRange(fmt.Appendf(nil, "k%d", i))}
		if deleted, err = kv.Delete(t.Context(), n, req); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := n.Compact(t.Context(), deleted.Revision); err != nil {
		t.Fatal(err)
	}
	c.await("the garbage not to count", func() error {
		if m := n.space.last.Load(); m.inUseBytes > quota-mib || n.space.overQuota.Load() {
			return fmt.Errorf("%+v", *m)
		}
		return nil
	})
	if _, err := n.ClearAlarm(t.Context(), kv.Alarm{Node: 1, Kind: kv.AlarmNoSpace}); err != nil {
		t.Fatal(err)
	}
	c.await("puts to be taken", func() error { return c.tryPut(0, "b") })
}

// The engine underrates garbage that compresses worse than the rest. Defragment frees it, also
// if its caller does not wait.
func TestDefragment(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	testDefragment(t.Context(), t)
	testDefragment(ended, t)
}

func testDefragment(ctx context.Context, t *testing.T) {
	const quota, keys = 6 * mib, 200
	c := newClusterOf(t, 1, Cluster{}, Config{Durability: DurabilityOS})
	c.awaitReady(0)
	random := noise(keys * 20_000)
	for i := range keys {
		image := random[i*20_000:][:20_000]
		c.put(0, fmt.Sprint("image", i), string(image))
		c.put(0, fmt.Sprint("text", i), string(image[:12_000])+strings.Repeat(" ", 150_000))
	}
	c.stop(0)
	c.configs[0].QuotaBytes = quota
	c.start(0)
	c.awaitReady(0)
	n := c.nodes[0]
	deleted, err := kv.Delete(t.Context(), n, kv.DeleteRequest{Range: kv.PrefixRange([]byte("i"))})
	if err == nil {
		_, err = n.Compact(t.Context(), deleted.Revision)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.await("the garbage to be freed", func() error {
		if err := n.Defragment(ctx); err != nil {
			return err
		}
		if m := n.space.last.Load(); m.overQuota() {
			return fmt.Errorf("%+v", *m)
		}
		return nil
	})
}

func TestDefragmentNeedsRoom(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	n := &Node{space: &space{resources: &resources{log: slog.New(slog.DiscardHandler)}}}
	n.space.stopping = t.Context()
	for quota, want := range map[int64]error{10: nil, 9: kv.ErrNoSpace} {
		n.space.last.Store(&measurement{
			inUseBytes: 10, quotaBytes: quota, totalBytes: 20, freeBytes: 9,
		})
		if err := n.Defragment(ended); !errors.Is(err, want) {
			t.Errorf("with a quota of %d: %v", quota, err)
		}
	}
}

// failingReclaim is an engine that can't free space.
type failingReclaim struct{ engine.Engine }

func (failingReclaim) ReclaimAll() error { return syscall.EIO }

func TestDefragmentReportsFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &resources{log: slog.New(slog.DiscardHandler)}
		r.engine = failingReclaim{}
		n := &Node{space: &space{resources: r}}
		n.space.stopping = t.Context()
		n.space.last.Store(&measurement{inUseBytes: 10, quotaBytes: 9})
		if err := n.Defragment(t.Context()); !errors.Is(err, syscall.EIO) {
			t.Errorf("the answer is %v", err)
		}
	})
}

// noise does not compress.
func noise(size int) []byte {
	b := make([]byte, size)
	seed := uint32(1)
	for i := range b {
		seed = seed*1664525 + 1013904223
		b[i] = byte(seed >> 24)
	}
	return b
}

// volumes has a separate file system for one part of each directory.
type volumes struct {
	vfs.FS
	part string
	full atomic.Bool
}

func (v *volumes) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	if v.full.Load() && filepath.Base(path) == v.part {
		return vfs.DiskUsage{AvailBytes: 10 * mib, TotalBytes: 1 << 30}, nil
	}
	return vfs.DiskUsage{AvailBytes: 8 << 30, TotalBytes: 10 << 30}, nil
}

// TestFullVolumeOfAPart: the log and the engine may have volumes of their own, and
// either may be full.
func TestFullVolumeOfAPart(t *testing.T) {
	t.Parallel()
	for _, part := range []string{datadir.LogDir, datadir.EngineDir} {
		files := &volumes{FS: vfs.Default, part: part}
		c := newClusterOf(t, 1, Cluster{}, Config{
			Durability: DurabilityOS, hooks: testHooks{fs: files},
		})
		c.awaitReady(0)
		c.put(0, "a", "v")
		files.full.Store(true)
		c.await("puts to be refused for a full "+part, func() error { return c.refuses(0) })
		if s := c.status(0).Storage; s.FreeBytes != 10*mib || s.ReserveBytes != 128*mib {
			t.Errorf("with a full %s the status has %+v", part, s)
		}
	}
}

// TestLowSpaceAlert: etcd's alert, which fires above 95%, fires before other files fill
// the disk, and not while there is room.
func TestLowSpaceAlert(t *testing.T) {
	const gib = 1 << 30
	for _, test := range []struct {
		used, free int64
		fires      bool
	}{
		{1 * gib, 50 * gib, false},
		{1 * gib, 8 * gib, false},
		{1 * gib, 4 * gib, true},
		{90 * gib, 4 * gib, true},
		{1 * gib, gib / 8, true},
		{0, 50 * gib, false},
	} {
		m := measurement{
			usedBytes: test.used, freeBytes: test.free, totalBytes: 100 * gib,
			reserveBytes: datadir.ReserveOf(100 * gib),
		}
		if fires := float64(test.used)/float64(m.room()) > 0.95; fires != test.fires {
			t.Errorf("%d bytes used, %d free: the alert fires: %v", test.used, test.free, fires)
		}
	}
}
