package mvcc

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/pebble"
)

// BenchmarkSweep sweeps a thousand versions out of stores of different sizes: the cost
// must depend on the number of deleted versions. An operation is one history entry.
func BenchmarkSweep(b *testing.B) {
	const garbage = 1000
	for _, live := range []int{1_000, 10_000, 100_000} {
		b.Run(fmt.Sprintf("live=%d", live), func(b *testing.B) {
			e, err := pebble.Open("bench", pebble.Options{FS: vfs.NewMem()})
			if err != nil {
				b.Fatal(err)
			}
			b.Cleanup(func() { e.Close() })
			last := kv.FirstRevision
			write := func(from, count int) {
				for i := range count {
					last++
					benchApply(b, e, last, from+i)
				}
			}
			write(0, live)
			var sweeper Sweeper
			sweepAll(b, e, &sweeper, last)
			b.ReportAllocs()
			b.ResetTimer()
			for done := 0; done < b.N; done += garbage {
				b.StopTimer()
				write(done%live, garbage)
				b.StartTimer()
				sweepAll(b, e, &sweeper, last)
			}
		})
	}
}

func benchApply(b *testing.B, e engine.Engine, rev kv.Revision, key int) {
	batch := e.NewBatch()
	err := Apply(batch, nil, testShard, rev, []Write{{
		Key: fmt.Appendf(nil, "key/%09d", key), Value: make([]byte, 200), Create: 1, Version: 2,
	}})
	if err == nil {
		err = batch.Commit()
	}
	if err != nil {
		b.Fatal(err)
	}
}

// sweepAll sweeps in parts of the size that replicas choose.
func sweepAll(b *testing.B, e engine.Engine, s *Sweeper, floor kv.Revision) {
	part := SweepPart{
		Shard: testShard, Floor: floor, Since: s.next.Revision, WorkMax: 64, WindowBytes: 8 << 20,
		LongWindow: 10_000,
	}
	for {
		batch := e.NewBatch()
		swept, err := s.Step(e, batch, part)
		if err == nil {
			err = batch.Commit()
		}
		if err != nil {
			b.Fatal(err)
		}
		if swept.Done {
			return
		}
	}
}
