package rangestat

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func benchKey(i int) []byte { return fmt.Appendf(nil, "/registry/pods/default/nginx-%08d", i) }

// benchIndex returns an index with n keys, with space between them for others.
func benchIndex(n int) *Index {
	x := New(DefaultBounds(), kv.Range{}, 0)
	each := int(x.BlockKeys())
	for i := each; i < n; i += each {
		r, _ := x.Uncut()
		x.Cut(r.Start, benchKey(i), int64(each))
	}
	r, _ := x.Uncut()
	x.Cut(r.Start, nil, int64((n-1)%each+1))
	return x
}

var benchSizes = []int{10_000, 1_000_000, 10_000_000}

func BenchmarkCount(b *testing.B) {
	for _, n := range benchSizes {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			x := benchIndex(n)
			runtime.GC()
			runtime.ReadMemStats(&after)
			var ranges [256]kv.Range
			for i := range ranges {
				ranges[i] = kv.Range{Start: benchKey(rand.IntN(n / 2)), End: benchKey(n)}
			}
			i := 0
			for b.Loop() {
				x.Count(ranges[i%len(ranges)], 0)
				i++
			}
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/float64(n), "bytes/key")
		})
	}
}

// BenchmarkCountPast counts at a revision followed by as many changes as the index
// remembers.
func BenchmarkCountPast(b *testing.B) {
	x := benchIndex(1_000_000)
	for i := range DefaultBounds().ChangesMax {
		x.Created(fmt.Appendf(nil, "%sx", benchKey(rand.IntN(1_000_000))), kv.Revision(i+1))
	}
	r := kv.Range{Start: benchKey(100_000), End: benchKey(900_000)}
	for b.Loop() {
		if _, _, ok := x.Count(r, 1); !ok {
			b.Fatal("forgotten")
		}
	}
}

func BenchmarkCreate(b *testing.B) {
	for _, n := range benchSizes {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			x := benchIndex(n)
			keys := make([][]byte, 1<<16)
			for i := range keys {
				keys[i] = fmt.Appendf(nil, "%sx", benchKey(rand.IntN(n)))
			}
			i := 0
			for b.Loop() {
				x.Created(keys[i%len(keys)], kv.Revision(i))
				i++
			}
		})
	}
}
