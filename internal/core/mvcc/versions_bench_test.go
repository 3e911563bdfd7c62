package mvcc

import (
	"errors"
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/pebble"
)

const (
	versionsKeys = 2_000
	// pastRevisions is how far behind the newest revision reads of the past are.
	pastRevisions = 1_000
)

// BenchmarkVersions reads the present, and what was the present a little while ago, of keys
// that were put often: as the puts leave the engine, and when it was closed and opened again.
// "Engine" reads remember nothing, "First" reads begin to, "Memory" reads what was read before.
func BenchmarkVersions(b *testing.B) {
	for _, versions := range []int{1, 5, 20, 100, 1000} {
		b.Run(fmt.Sprint(versions), func(b *testing.B) {
			dir := b.TempDir()
			e, err := pebble.Open(dir, pebble.Options{})
			if err != nil {
				b.Fatal(err)
			}
			v := fillVersions(b, e, versions)
			b.Run("Written", func(b *testing.B) { benchVersions(b, v) })
			if err := e.Close(); err != nil {
				b.Fatal(err)
			}
			if e, err = pebble.Open(dir, pebble.Options{}); err != nil {
				b.Fatal(err)
			}
			v.Reader = e
			b.Run("Flushed", func(b *testing.B) { benchVersions(b, v) })
			if err := e.Close(); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// fillVersions puts all keys as often as versions says, in turns, lists them, and puts some once
// more. It returns the newest state.
func fillVersions(b *testing.B, e engine.Engine, versions int) View {
	b.Helper()
	rev := kv.FirstRevision
	counts := rangestat.New(rangestat.DefaultBounds(), kv.Range{}, rev)
	derived := caching(CacheBounds{
		BytesMax: 64 << 20, ValueBytesMax: 64 << 10, RangeBytesMax: 64 << 20,
	}, rev).with(counts)
	created := make([]kv.Revision, versionsKeys)
	value := make([]byte, 256)
	put := func(v, i int) {
		rev++
		at := i * 7919 % versionsKeys
		if v == 0 {
			created[at] = rev
		}
		writes := []Write{{
			Key: benchKey(at), Value: value, Create: created[at], Version: int64(v + 1),
		}}
		batch := e.NewBatch()
		err := Apply(batch, derived, testShard, rev, writes)
		if err := errors.Join(err, batch.Commit()); err != nil {
			b.Fatal(err)
		}
		derived.Committed(rev)
	}
	for v := range versions {
		for i := range versionsKeys {
			put(v, i)
		}
	}
	if _, err := countBlocks(e, counts, newest, 10*versionsKeys); err != nil {
		b.Fatal(err)
	}
	v := View{Reader: e, Derived: derived, At: rev, Current: rev}
	if _, err := v.Range(kv.RangeRequest{}); err != nil {
		b.Fatal(err)
	}
	for i := range pastRevisions {
		put(versions, i)
	}
	v.At, v.Current = rev, rev
	return v
}

func benchVersions(b *testing.B, v View) {
	past := v
	past.At -= pastRevisions
	for _, c := range []struct {
		name string
		view View
		keys int
	}{
		{"Get", v, 1},
		{"Page", v, 100},
		{"List", v, versionsKeys},
		{"PastGet", past, 1},
		{"PastPage", past, 100},
	} {
		b.Run("Memory/"+c.name, func(b *testing.B) { benchRange(b, c.view, c.keys, false) })
		b.Run("First/"+c.name, func(b *testing.B) { benchRange(b, c.view, c.keys, true) })
		c.view.Derived = counting(v.Derived.counts)
		b.Run("Engine/"+c.name, func(b *testing.B) { benchRange(b, c.view, c.keys, false) })
	}
}

// benchRange reads so many keys at a time, and reports what its thread has used.
func benchRange(b *testing.B, v View, keys int, forget bool) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	read := func(i int) {
		if forget {
			v.Derived.clearCaches()
		}
		first := i * 31 % (versionsKeys - keys + 1)
		req := kv.RangeRequest{
			Range: kv.Range{Start: benchKey(first)}, Limit: keys, WantCount: true,
		}
		if keys == 1 {
			req = kv.RangeRequest{Range: kv.PointRange(benchKey(first))}
		}
		resp, _ := rangeInParts(b, v, req, 10_000)
		if n := len(resp.KVs); n != keys {
			b.Fatal("wrong answer", n)
		}
	}
	for i := range 2 * versionsKeys / keys {
		read(i)
	}
	before := threadTime(b)
	for i := 0; b.Loop(); i++ {
		read(i)
	}
	spent := threadTime(b) - before
	b.ReportMetric(float64(spent.Nanoseconds())/1e3/float64(b.N), "cpu-µs/op")
}

// threadTime returns the CPU time of the goroutine's thread.
func threadTime(b *testing.B) time.Duration {
	b.Helper()
	var usage syscall.Rusage
	const thread = 1 // RUSAGE_THREAD of Linux
	if err := syscall.Getrusage(thread, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkNoteWrite measures the cost of a write for the cache of newest versions, of
// single keys alone and of ranges.
func BenchmarkNoteWrite(b *testing.B) {
	const keys = 50_000
	for _, listed := range []bool{false, true} {
		b.Run(fmt.Sprintf("Listed=%v", listed), func(b *testing.B) {
			r := caching(CacheBounds{
				BytesMax: 64 << 20, ValueBytesMax: 64 << 10, RangeBytesMax: 64 << 20,
			}, kv.FirstRevision)
			writes := make([]Write, keys)
			for i := range writes {
				writes[i] = Write{Key: benchKey(i), Value: make([]byte, 256), Create: 2, Version: 1}
				r.points.learn(inFlight(&writes[i], 2), true, true)
			}
			if listed {
				r.ranges.include(&cachedRange{})
			}
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			before, rev := threadTime(b), kv.FirstRevision
			for b.Loop() {
				rev++
				at := int(rev) * 7919 % keys
				r.Applied(rev, writes[at:at+1])
			}
			spent := threadTime(b) - before
			b.ReportMetric(float64(spent.Nanoseconds())/1e3/float64(b.N), "cpu-µs/op")
		})
	}
}
