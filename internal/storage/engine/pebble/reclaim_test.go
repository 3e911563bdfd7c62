package pebble

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/pace"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// The values of these tests are in tables or in blob files.
const (
	shortValue = engine.ApartBytes - 24
	longValue  = engine.ApartBytes + 24
)

// fillRandom sets a version of n keys to so many bytes that don't compress.
func fillRandom(t *testing.T, e *Engine, n, bytes int) {
	t.Helper()
	rng := rand.NewChaCha8([32]byte{1})
	value := make([]byte, bytes)
	for i := range n {
		_, _ = rng.Read(value)
		b := e.NewBatch()
		noError(t, b.Set(benchKey(i, 7), value))
		noError(t, b.Commit())
	}
}

// empty deletes all keys but one in a hundred.
func empty(t *testing.T, e *Engine, n int) {
	t.Helper()
	b := e.NewBatch()
	for i := range n {
		if i%100 != 0 {
			noError(t, b.Delete(benchKey(i, 7)))
		}
	}
	noError(t, b.Commit())
}

func (e *Engine) tableBytesUsed(t *testing.T, span engine.Span) int {
	t.Helper()
	used, err := e.db.EstimateDiskUsage(span.Start, span.End)
	noError(t, err)
	return int(used)
}

// TestReclaim deletes almost everything and has the space back, without waiting
// for more to be written.
func TestReclaim(t *testing.T) {
	for _, valueBytes := range []int{shortValue, longValue} {
		t.Run(fmt.Sprint(valueBytes), func(t *testing.T) { testReclaim(t, valueBytes) })
	}
}

func testReclaim(t *testing.T, valueBytes int) {
	t.Helper()
	// Tables and memtables are small, so that many levels and slices arise.
	e := mustOpen(t, Options{FS: vfs.NewMem(), MemtableBytes: 1 << 20})
	defer e.Close()
	keys := (48 << 20) / valueBytes
	if !suite.Long() {
		keys /= 4
	}
	all := engine.Span{Start: []byte{versionSpace}, End: []byte{versionSpace + 1}}
	fillRandom(t, e, keys, valueBytes)
	noError(t, e.Flush())
	noError(t, e.db.Compact(t.Context(), all.Start, all.End, false)) // to the lowest level
	before := e.tableBytesUsed(t, all)
	empty(t, e, keys)

	r := e.reclaimer
	r.sliceBytes = 1 << 20
	r.running.Store(true) // the test does the goroutine's work
	e.Reclaim(all, int64(before/engine.ReclaimPart/2))
	if _, ok := r.next(e); ok {
		t.Fatal("so little is worth no work")
	}
	e.Reclaim(all, int64(before))
	span, ok := r.next(e)
	if !ok {
		t.Fatal("there is nothing to do")
	}
	if bounds, err := e.slices(span); len(bounds) < 3 {
		t.Errorf("compacted in %d slices: %v", len(bounds)-1, err)
	}
	e.reclaim(span, engine.ReclaimPart)
	if after := e.tableBytesUsed(t, all); after > before/20 {
		t.Errorf("%d bytes of %d are left", after, before)
	}
	if _, ok := r.next(e); ok {
		t.Error("it is done again")
	}
	for i := range keys {
		_, err := e.Get(benchKey(i, 7))
		if i%100 == 0 && err != nil || i%100 != 0 && err != engine.ErrNotFound {
			t.Fatalf("key %d: %v", i, err)
		}
	}
}

// Deleted values that share their files go, even if other deletions never pause.
func TestLeftoversAreNotPostponedForever(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := mustOpen(t, Options{FS: vfs.NewMem()})
		defer e.Close()
		fillRandom(t, e, 3000, longValue)
		noError(t, e.Flush())
		empty(t, e, 3000)
		noError(t, e.compact(engine.Everything, false))
		before := e.hasLeftovers()
		for range 2*leftoversDelayMax/leftoversPause + 1 {
			e.Reclaim(engine.Everything, 1)
			time.Sleep(leftoversPause / 2)
		}
		if !before || e.hasLeftovers() {
			t.Errorf("garbage before: %v, after: %v", before, e.hasLeftovers())
		}
	})
}

// An engine that is closed in the middle of it does not wait for the rest.
func TestReclaimEndsWithTheEngine(t *testing.T) {
	e := mustOpen(t, Options{FS: vfs.NewMem(), MemtableBytes: 1 << 20})
	fillRandom(t, e, 5000, shortValue)
	empty(t, e, 5000)
	all := engine.Span{Start: []byte{versionSpace}, End: []byte{versionSpace + 1}}
	e.Reclaim(all, 5<<20)
	noError(t, e.Close())
	e.Reclaim(all, 5<<20)
}

// TestDiskUsage: the size grows with the data, also before a flush, and deleted data
// does not count as in use even before its space is free.
func TestDiskUsage(t *testing.T) {
	for _, valueBytes := range []int{shortValue, longValue} {
		t.Run(fmt.Sprint(valueBytes), func(t *testing.T) { testDiskUsage(t, valueBytes) })
	}
}

func testDiskUsage(t *testing.T, valueBytes int) {
	t.Helper()
	disk := faultfs.New(vfs.NewMem(), 1)
	e := mustOpen(t, Options{FS: disk})
	defer e.Close()
	const keys, least = 4000, 4000 * 1000
	fillRandom(t, e, keys, valueBytes)
	unflushed, _ := e.DiskUsage()
	noError(t, e.Flush())
	bytes, inUse := e.DiskUsage()
	if unflushed < least*9/10 || bytes < least || inUse < least {
		t.Errorf("%d bytes, then %d, of which %d are in use: there are %d", unflushed, bytes,
			inUse, least)
	}
	disk.Inject(faultfs.Fault{Ops: faultfs.Remove, Delay: time.Hour})
	defer disk.LiftAll()
	empty(t, e, keys)
	noError(t, e.Flush())
	// Pebble looks at new tables in the background.
	for begun := time.Now(); time.Since(begun) < time.Minute; runtime.Gosched() {
		if bytes, inUse = e.DiskUsage(); inUse <= bytes-least/2 {
			break
		}
	}
	if bytes < least || inUse > bytes-least/2 {
		t.Errorf("of %d bytes %d are in use, and almost all are deleted", bytes, inUse)
	}
}

func TestReclaimYieldsToRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for pressure, want := range map[pace.Pressure]time.Duration{
			pace.Idle: 562500 * time.Microsecond, pace.Busy: 19 * time.Second,
		} {
			e := &Engine{reclaimer: newReclaimer(func() pace.Pressure { return pressure })}
			began := time.Now()
			if e.pause(time.Second); time.Since(began) != want {
				t.Errorf("pressure %d: a pause of %v, want %v", pressure, time.Since(began), want)
			}
			e.reclaimer.Close()
		}
	})
}

// Deletions that are too few for a compaction count as garbage all the same, without more writes.
func TestFewDeletionsAreGarbage(t *testing.T) { synctest.Test(t, testFewDeletions) }

func testFewDeletions(t *testing.T) {
	const keys, deleted = 16 << 10, 2 << 10
	e := mustOpen(t, Options{FS: vfs.NewMem()})
	defer e.Close()
	fillRandom(t, e, keys, shortValue)
	noError(t, e.Flush())
	all := engine.Everything
	noError(t, e.db.Compact(t.Context(), all.Start, align(all.End), false))
	_, before := e.DiskUsage()
	b := e.NewBatch()
	for i := range deleted {
		noError(t, b.Delete(benchKey(i*keys/deleted, 7)))
	}
	noError(t, b.Commit())
	e.Reclaim(all, deleted*shortValue)
	synctest.Wait()
	if _, inUse := e.DiskUsage(); before-inUse < deleted*shortValue/2 {
		t.Errorf("%d bytes are in use, and %d were before", inUse, before)
	}
}

// Ten tenants share their blob files, and one is deleted.
func TestDeletedTenantFreesSharedFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := mustOpen(t, Options{FS: vfs.NewMem(), MemtableBytes: 4 << 20})
		defer e.Close()
		tenant := func(id int) []byte { return []byte{versionSpace, 0, 0, 0x80 | byte(id)} }
		rng, value := rand.NewChaCha8([32]byte{1}), make([]byte, 16<<10)
		for i := range 1000 {
			_, _ = rng.Read(value)
			b := e.NewBatch()
			noError(t, b.Set(append(tenant(i%10), benchKey(i, 7)[1:]...), value))
			noError(t, b.Commit())
		}
		noError(t, e.Flush())
		noError(t, e.compact(engine.Everything, false))
		before := e.db.Metrics().BlobFiles.LiveSize
		b, span := e.NewBatch(), engine.Span{Start: tenant(3), End: tenant(4)}
		noError(t, b.DeleteRange(span.Start, span.End))
		noError(t, b.Commit())
		e.Reclaim(span, int64(before/10))
		time.Sleep(leftoversPause / 2)
		if after := e.db.Metrics().BlobFiles.LiveSize; after > before/100*91 {
			t.Errorf("%d bytes of %d are left", after, before)
		}
	})
}
