package pebble

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// sizedFS tells that so many bytes are free.
type sizedFS struct {
	vfs.FS
	free uint64
}

func (f sizedFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: f.free, TotalBytes: f.free}, nil
}

// addLayers flushes the same keys so many times, and lets the scheduler react to each.
func addLayers(t *testing.T, e *Engine, layers int) {
	for range layers {
		fill(t, e, 1, 32, []byte("v"))
		noError(t, e.Flush())
		synctest.Wait()
	}
}

// endsOfPostponing each end it, if l0Due+1 layers are postponed.
var endsOfPostponing = map[string]func(*testing.T, *Engine){
	"more layers": func(t *testing.T, e *Engine) { addLayers(t, e, postponedMax-1) },
	"defragment":  func(t *testing.T, e *Engine) { noError(t, e.ReclaimAll()) },
	"lookups": func(_ *testing.T, e *Engine) {
		for range compactionCost / lookupCost / (l0Due + 1) {
			_, _, _ = e.SeekPrefix([]byte("absent"), []byte("absent"))
		}
	},
	"scans": func(t *testing.T, e *Engine) {
		for range compactionCost / iteratorCost / (l0Due + 1) {
			it, err := e.NewIter(nil, nil)
			noError(t, err)
			noError(t, it.Close())
		}
	},
	"deletions": func(t *testing.T, e *Engine) {
		b := e.NewBatch()
		for range compactionCost / deletionCost / (l0Due + 1) {
			noError(t, b.Delete([]byte("absent")))
		}
		noError(t, b.Commit())
	},
}

func TestPostponingEnds(t *testing.T) {
	for name, end := range endsOfPostponing {
		synctest.Test(t, func(t *testing.T) {
			e := mustOpen(t, Options{FS: sizedFS{vfs.NewMem(), postponedFreeBytes}})
			defer func() { noError(t, e.Close()) }()
			for range 2 { // and it begins again
				addLayers(t, e, l0Due+1)
				time.Sleep(time.Second)
				if e.backlog().l0Layers != l0Due+1 || e.Metrics()["postponed_layers"] != 1 {
					t.Fatalf("before %s: %+v", name, e.backlog())
				}
				began := time.Now()
				end(t, e)
				if took := time.Since(began); took > time.Second {
					t.Errorf("%s took %v", name, took)
				}
				time.Sleep(2 * scheduleInterval)
				if e.backlog().l0Layers != 0 || e.Metrics()["postponed_layers"] != 0 {
					t.Fatalf("after %s: %+v", name, e.backlog())
				}
			}
		})
	}
}

func TestNothingIsPostponedOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := mustOpen(t, Options{FS: sizedFS{vfs.NewMem(), postponedFreeBytes - 1}})
		if addLayers(t, e, l0Due); e.backlog().l0Layers != 0 {
			t.Errorf("%+v", e.backlog())
		}
		noError(t, e.Close())
	})
}

// Postponed layers leave an engine as many flushes as before until it is strained.
func TestPostponedLayersAreNoLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := stuckCompactions{&stuckFS{FS: vfs.NewMem(), letGo: make(chan struct{})}}
		e := mustOpen(t, Options{FS: sizedFS{fs, postponedFreeBytes}})
		defer func() { noError(t, e.Close()) }()
		defer fs.release()
		if addLayers(t, e, postponedMax+l0Strained-1); e.Lag() != engine.KeepsUp {
			t.Errorf("lag %v with %+v", e.Lag(), e.backlog())
		}
		if addLayers(t, e, 1); e.Lag() != engine.Strained {
			t.Errorf("lag %v with %+v", e.Lag(), e.backlog())
		}
	})
}

func TestPostponingEndsWithoutWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := Options{FS: sizedFS{vfs.NewMem(), postponedFreeBytes}}
		e := mustOpen(t, opts)
		addLayers(t, e, l0Due+1)
		noError(t, e.Close())
		e = mustOpen(t, opts) // also after a start
		if time.Sleep(postponedIdle + time.Second); e.backlog().l0Layers != 0 {
			t.Errorf("%+v", e.backlog())
		}
		noError(t, e.Close())
	})
}

// Layers that were never postponed are lag, and are compacted by more than one.
func TestBacklogIsNotPostponed(t *testing.T) {
	var p postponer
	for layers := l0Behind; layers >= l0Due+postponedMax/2; layers-- {
		b := backlog{l0Layers: layers, l0First: true, freeBytes: postponedFreeBytes}
		if p.postpones(time.Now(), b) || p.lagging(int32(layers)) != layers {
			t.Errorf("postponed with %d layers", layers)
		}
	}
}

// Close cancels a compaction that the scheduler is about to begin.
func TestCloseWhileScheduling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEngine(testDir, Options{FS: vfs.NewMem()})
		e.scheduler.measure = func() backlog {
			time.Sleep(time.Second)
			return backlog{}
		}
		noError(t, e.open())
		e.scheduler.start()
		go func() { _ = e.ReclaimAll() }()
		synctest.Wait()
		noError(t, e.Close())
	})
}
