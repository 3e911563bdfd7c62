package node

import (
	"bytes"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// farDisk delays each read of a long value, as a network volume does.
type farDisk struct {
	// serial counts the reads that no prefetcher has issued: each is a wait of its own.
	// How many of the others overlap is up to the scheduler; see TestPrefetchesOverlap.
	reads, serial atomic.Int64
}

func (d *farDisk) files() vfs.FS {
	return errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpFileReadAt || !strings.HasSuffix(op.Path, ".blob") {
			return nil
		}
		d.reads.Add(1)
		if !bytes.Contains(debug.Stack(), []byte("(*prefetcher).fetch")) {
			d.serial.Add(1)
		}
		<-time.After(10 * slowRead)
		return nil
	}))
}

func farValues() int { return suite.Size(900, 1800) }

func farKey(i int) []byte   { return fmt.Appendf(nil, "%05d", i) }
func farValue(i int) []byte { return bytes.Repeat(farKey(i), 2000) }

// TestColdReadsShareTheirWaits: with empty caches, each operation that reads many values
// prefetches most of them.
func TestColdReadsShareTheirWaits(t *testing.T) {
	suite.SkipIfQuick(t)
	if storage.Default != storage.Pebble {
		t.Skip("the disk is slow for Pebble's blob files")
	}
	t.Parallel()
	var disk farDisk
	hooks := testHooks{fs: disk.files(), bounds: replica.DefaultBounds(), prefetchMax: patience}
	hooks.bounds.LogKeepEntries, hooks.diskReads = 5, disk.reads.Load
	// With one replica the leader can't change. A new one would have to notice the slow disk again.
	c := newClusterOf(t, 2, Cluster{Replicas: 1}, Config{Durability: DurabilityOS, hooks: hooks})
	c.awaitAll()
	c.putFarValues()
	for _, test := range []struct {
		name string
		read func()
	}{
		{"list", c.listFarValues},
		{"watch", c.watchFarValues},
		{"puts", c.putFarValues},
		{"snapshot", c.moveFarValues},
	} {
		for i := range c.nodes {
			c.stop(i)
		}
		for i := range c.nodes {
			c.start(i)
		}
		c.awaitAll()
		reads, serial := disk.reads.Load(), disk.serial.Load()
		test.read()
		reads, serial = disk.reads.Load()-reads, disk.serial.Load()-serial
		t.Logf("%s: %d of %d reads were not prefetched", test.name, serial, reads)
		if int(reads) < farValues()*9/10 || serial > reads/2 {
			t.Fail()
		}
	}
}

// putFarValues puts all values, in groups that reach a worker in one pass.
func (c *testCluster) putFarValues() {
	const group = 20
	for first := 0; first < farValues(); first += group {
		n := c.nodes[first/group%len(c.nodes)]
		var clients sync.WaitGroup
		c.gather(n, group, func(i int) {
			clients.Go(func() {
				put := kv.PutRequest{Key: farKey(first + i), Value: farValue(first + i)}
				if _, err := kv.Put(c.t.Context(), n, put); err != nil {
					c.t.Error(err)
				}
			})
		})
		clients.Wait()
	}
}

// gather starts count requests, and blocks the node's workers until all are in their inboxes.
func (c *testCluster) gather(n *Node, count int, start func(i int)) {
	blocked, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	for _, thread := range n.threads.get() {
		thread.inbox.put(input{run: func(wire.Instant, *worker.Worker) {
			blocked <- struct{}{}
			<-release
		}})
		<-blocked
	}
	for i := range count {
		start(i)
	}
	c.await("the requests to queue up", func() error {
		missing := count
		for _, thread := range n.threads.get() {
			thread.inbox.mu.Lock()
			for _, e := range thread.inbox.queue {
				if e.request != nil {
					missing--
				}
			}
			thread.inbox.mu.Unlock()
		}
		if missing > 0 {
			return fmt.Errorf("%d are missing", missing)
		}
		return nil
	})
}

func (c *testCluster) listFarValues() {
	const limit = 50
	for i := 0; i < farValues(); {
		page, err := c.nodes[i/limit%len(c.nodes)].Range(c.t.Context(),
			kv.RangeRequest{Range: kv.Range{Start: farKey(i)}, Limit: limit})
		if err != nil || len(page.KVs) == 0 {
			c.t.Fatalf("no keys from %d on: %v", i, err)
		}
		for _, pair := range page.KVs {
			if !bytes.Equal(pair.Value, farValue(i)) {
				c.t.Fatalf("%q is not value %d", pair.Key, i)
			}
			i++
		}
	}
}

func (c *testCluster) moveFarValues() {
	shard := c.nodes[0].shards.Map().Locate(farKey(0))
	from, to := shard.Nodes[0], 3-shard.Nodes[0]
	c.await("the drain to begin", func() error {
		_, err := c.nodes[0].DrainNode(c.t.Context(), from, true)
		return err
	})
	c.await("the snapshot", func() error {
		if c.replicaOn(int(to)-1, shard.ID, to).ID == 0 {
			return errors.New("it is not installed")
		}
		return nil
	})
}

func (c *testCluster) watchFarValues() {
	s, err := c.nodes[0].Watch(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Add(kv.WatchRequest{From: kv.FirstRevision}); err != nil {
		c.t.Fatal(err)
	}
	for events := 0; events < farValues(); {
		events += len(c.next(s).Events)
	}
}

// TestPrefetchingFollowsTheReads: neither a few slow reads begin it, nor many that a busy machine
// has made from memory. It ends when reads are quick again.
func TestPrefetchingFollowsTheReads(t *testing.T) {
	var fromDisk atomic.Int64
	p := prefetcher{diskReads: fromDisk.Load}
	for _, window := range []struct {
		slow, bytes, fromDisk int
		want                  bool
	}{
		{readsWindow, 100, 0, false},
		{slowToBegin - 1, 100, 1, false},
		{readsWindow, 1 << 20, 1, false}, // so long a value takes that time from memory, too
		{slowToBegin, 100, 1, true},
		{slowToGoOn, 100, 1, true},
		{slowToGoOn - 1, 100, 1, false},
		{slowToBegin, 100, 1, true},
		{readsWindow, 100, 0, false},
	} {
		fromDisk.Add(int64(window.fromDisk))
		for i := range readsWindow {
			r := timedRead{took: time.Microsecond, bytes: window.bytes}
			if i < window.slow {
				r.took = time.Millisecond
			}
			p.observe(r)
		}
		if p.slow.Load() != window.want {
			t.Errorf("after %+v: %v", window, p.slow.Load())
		}
	}
}

// slowValues takes a millisecond for each read.
type slowValues struct{ engine.Reader }

func (slowValues) SeekPrefix(_, seek []byte) (key, value []byte, err error) {
	<-time.After(time.Millisecond)
	return seek, nil, nil
}

func TestPrefetchesOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reads = 3 * prefetchesAtOnce
		p := prefetcher{total: new(atomic.Int64), timeMax: patience}
		p.slow.Store(true)
		began := time.Now()
		p.fetch(slowValues{}, func(u *mvcc.PrefetchSet) {
			for i := range reads {
				u.Seeks = append(u.Seeks, keyspace.VersionKey(nil, farKey(i), 2))
			}
		})
		if took := time.Since(began); p.total.Load() != reads || took != 3*time.Millisecond {
			t.Errorf("%d reads took %v", p.total.Load(), took)
		}
	})
}

// hugeValues has a value of a MiB for each key.
type hugeValues struct{ engine.Reader }

func (hugeValues) SeekPrefix(_, seek []byte) (key, value []byte, err error) {
	return seek, make([]byte, 1<<20), nil
}

// TestPrefetchingIsBounded: it ends early if values are much longer than expected, or if its
// time is up.
func TestPrefetchingIsBounded(t *testing.T) {
	for timeMax, most := range map[time.Duration]int64{
		patience: mvcc.PrefetchBytesMax>>20 + prefetchesAtOnce, -1: 0,
	} {
		p := prefetcher{total: new(atomic.Int64), timeMax: timeMax}
		p.slow.Store(true)
		p.fetch(hugeValues{}, func(u *mvcc.PrefetchSet) {
			for i := range 1000 {
				u.Seeks = append(u.Seeks, keyspace.VersionKey(nil, farKey(i), 2))
			}
		})
		if n := p.total.Load(); n > most {
			t.Errorf("within %v: %d MiB were read", timeMax, n)
		}
	}
}

// TestCachedReadsDoNotEndPrefetching: they are quick because of it.
func TestCachedReadsDoNotEndPrefetching(t *testing.T) {
	var p prefetcher
	p.slow.Store(true)
	p.cached.Store(readsWindow)
	for _, want := range []bool{true, false} {
		for range readsWindow {
			p.observe(timedRead{took: time.Microsecond})
		}
		if p.slow.Load() != want {
			t.Errorf("reads count as slow: %v", !want)
		}
	}
}

// TestPrefetchingEndsWhenAllIsCached: the engine is not read then, so no read can be quick.
func TestPrefetchingEndsWhenAllIsCached(t *testing.T) {
	bounds := replica.DefaultBounds()
	derived := mvcc.NewDerived(mvcc.NewCachePool(bounds.Cache), bounds.Counts)
	derived.Reset(kv.Range{}, 1)
	p := prefetcher{total: new(atomic.Int64), timeMax: patience}
	p.slow.Store(true)
	get := func(keys ...int) {
		p.fetch(noValues{}, func(u *mvcc.PrefetchSet) {
			for _, i := range keys {
				u.AddRange(noValues{}, derived, &kv.RangeRequest{Range: kv.PointRange(farKey(i))})
			}
		})
	}
	get(0, 1)
	for _, then := range [][]int{{2}, {0}} {
		for range passedToEnd - 1 {
			get(0)
		}
		if !p.slow.Load() {
			t.Fatal("it has ended although a key had to be read")
		}
		get(then...)
	}
	if p.slow.Load() {
		t.Error("it goes on")
	}
}

// noValues is an empty engine.
type noValues struct{ engine.Reader }

func (noValues) SeekPrefix(_, _ []byte) (key, value []byte, err error) {
	return nil, nil, engine.ErrNotFound
}
