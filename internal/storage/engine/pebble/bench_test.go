package pebble

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/miruvor/miruvor/internal/storage/engine/enginetest"
)

func benchPrefix(i int) []byte {
	return append(fmt.Appendf([]byte{versionSpace}, "user/%09d", i), terminator...)
}

func benchKey(i int, revision uint64) []byte {
	return binary.BigEndian.AppendUint64(benchPrefix(i), ^revision)
}

func BenchmarkEngine(b *testing.B) {
	e, err := Open(b.TempDir(), Options{})
	if err != nil {
		b.Fatal(err)
	}
	enginetest.Benchmark(b, e)
	if err := e.Close(); err != nil {
		b.Error(err)
	}
}

// BenchmarkLongValues replaces values of a few lengths at random, and measures the
// process's CPU time for that, including flushes and compactions.
func BenchmarkLongValues(b *testing.B) {
	for _, size := range []int{1100, 4 << 10, 16 << 10, 128 << 10} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			e, err := Open(b.TempDir(), Options{})
			if err != nil {
				b.Fatal(err)
			}
			noise := make([]byte, 2*size)
			rng := rand.NewChaCha8([32]byte{})
			rng.Read(noise)
			keys := 64 << 20 / size
			before := enginetest.ProcessorTime(b)
			for i := range b.N {
				batch := e.NewBatch()
				at := int(rng.Uint64() % uint64(size))
				key := benchKey(int(rng.Uint64()%uint64(keys)), uint64(i))
				err := batch.Set(key, noise[at:at+size])
				if err := errors.Join(err, batch.Commit()); err != nil {
					b.Fatal(err)
				}
			}
			if err := e.Close(); err != nil {
				b.Fatal(err)
			}
			spent := enginetest.ProcessorTime(b) - before
			b.ReportMetric(float64(spent.Microseconds())/float64(b.N), "cpu-µs/op")
		})
	}
}
