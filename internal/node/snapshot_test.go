package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// tableGate makes the creation of tables in a directory wait, from hold to release.
type tableGate struct {
	dir           string
	hold, waiting atomic.Bool
	released      chan struct{}
	release       func()
}

func newTableGate(dir string) *tableGate {
	g := &tableGate{dir: dir, released: make(chan struct{})}
	g.release = sync.OnceFunc(func() { close(g.released) })
	return g
}

func (g *tableGate) before(op errorfs.Op) {
	if op.Kind == errorfs.OpCreate && filepath.Dir(op.Path) == g.dir &&
		strings.HasSuffix(op.Path, ".sst") && g.hold.Load() {
		g.waiting.Store(true)
		<-g.released
	}
}

func (g *tableGate) isWaiting() error {
	if !g.waiting.Load() {
		return errors.New("no table is created in " + g.dir)
	}
	return nil
}

// TestSnapshotFlushesBesideTheLog: the installation of a snapshot needs a flush. While that
// takes long, the node goes on saving the entries of other shards.
func TestSnapshotFlushesBesideTheLog(t *testing.T) {
	virtual.Test(t, testSnapshotFlushesBesideTheLog)
}

func testSnapshotFlushesBesideTheLog(t *testing.T) {
	bounds := replica.DefaultBounds()
	bounds.LogKeepEntries, bounds.LogKeepBytes = 20, 128<<10
	c := newClusterOf(t, 3, Cluster{Shards: 2, SplitAt: [][]byte{[]byte("m")}}, Config{
		Durability: DurabilityOS, Engine: storage.Pebble,
		hooks: testHooks{bounds: bounds},
	})
	c.awaitAll()
	c.stop(2)
	for i := range 60 { // enough for tables of its own
		c.put(0, fmt.Sprint("a", i), strings.Repeat("v", 64<<10))
	}
	for _, n := range c.nodes[:2] {
		c.await("the log of shard 1 to be truncated", func() error {
			if first, _ := n.raftlog.Group(1).FirstIndex(); first < 20 {
				return errors.Join(fmt.Errorf("it begins at %d", first), n.engine.Flush())
			}
			return nil
		})
	}

	dir := filepath.Join(c.configs[2].Dir, datadir.EngineDir)
	snapshot, flush := newTableGate(filepath.Join(dir, "ingest")), newTableGate(dir)
	defer snapshot.release()
	defer flush.release()
	gates := errorfs.InjectorFunc(func(op errorfs.Op) error {
		snapshot.before(op)
		flush.before(op)
		return nil
	})
	c.configs[2].hooks.fs = errorfs.Wrap(vfs.Default, gates)
	snapshot.hold.Store(true)
	c.start(2)
	c.await("the snapshot", snapshot.isWaiting)
	c.putAndAwait(2, "z", "to be flushed")
	flush.hold.Store(true)
	snapshot.release()
	c.await("the flush", flush.isWaiting)
	c.putAndAwait(2, "z", "during the flush")
	flush.release()
	c.awaitReady(2)
	c.put(2, "a", "after the snapshot")
}

// putAndAwait writes a key of shard 2, and waits until the i'th node has saved and applied that.
func (c *testCluster) putAndAwait(i int, key, value string) {
	c.t.Helper()
	rev := c.put(0, key, value)
	c.await(fmt.Sprintf("n%d to have %q", i+1, value), func() error {
		_, applied, err := replica.Stored(c.nodes[i].engine, kv.ShardID(2))
		if err == nil && applied < rev {
			err = fmt.Errorf("it has revision %d, not %d", applied, rev)
		}
		return err
	})
}

// TestSnapshotThatCannotBeFinished: the disk fails after the last pair.
func TestSnapshotThatCannotBeFinished(t *testing.T) {
	t.Parallel()
	var fails atomic.Bool
	disk, tables := vfs.NewMem(), filepath.Join(datadir.EngineDir, "ingest")
	failing := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if fails.Load() && op.Kind == errorfs.OpFileWrite && filepath.Dir(op.Path) == tables {
			return errorfs.ErrInjected
		}
		return nil
	})
	opts := engine.Options{FS: errorfs.Wrap(disk, failing)}
	e, err := storage.Open(storage.Pebble, datadir.EngineDir, opts)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	pairs := func(yield func(transport.Pair, error) bool) {
		fails.Store(yield(transport.Pair{Key: []byte("a"), Value: make([]byte, 1<<20)}, nil))
	}
	spans := []engine.Span{{Start: []byte("a"), End: []byte("b")}}
	in, err := e.NewIngest(spans)
	if err == nil {
		err = collect(in, 7, pairs)
	}
	if !fails.Load() || !errors.Is(err, errorfs.ErrInjected) ||
		!strings.Contains(err.Error(), "shard s7") {
		t.Errorf("the error is %v", err)
	}
	if files, err := disk.List(tables); err != nil || len(files) > 0 {
		t.Errorf("it leaves the files %s, %v", files, err)
	}
}
