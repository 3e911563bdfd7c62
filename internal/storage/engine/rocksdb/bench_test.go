//go:build rocksdb

package rocksdb

import (
	"testing"

	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/enginetest"
)

func BenchmarkEngine(b *testing.B) {
	e, err := Open(b.TempDir(), engine.Options{})
	if err != nil {
		b.Fatal(err)
	}
	enginetest.Benchmark(b, e)
	if err := e.Close(); err != nil {
		b.Error(err)
	}
}
