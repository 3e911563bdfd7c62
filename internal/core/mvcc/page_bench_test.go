package mvcc

import (
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/pebble"
)

// BenchmarkPage reads 100 keys and counts all behind them, as every Kubernetes list does.
func BenchmarkPage(b *testing.B) {
	for _, c := range []struct{ keys, versions int }{{10_000, 1}, {10_000, 20}, {100_000, 1}} {
		e, err := pebble.Open("", pebble.Options{FS: vfs.NewMem()})
		if err != nil {
			b.Fatal(err)
		}
		rev := kv.FirstRevision
		counts := rangestat.New(rangestat.DefaultBounds(), kv.Range{}, rev)
		derived := counting(counts)
		created := make([]kv.Revision, c.keys)
		for v := range c.versions {
			for i := range c.keys {
				rev++
				if v == 0 {
					created[i] = rev
				}
				writes := []Write{{
					Key: benchKey(i * 7919 % c.keys), Value: make([]byte, 256),
					Create: created[i], Version: int64(v + 1),
				}}
				batch := e.NewBatch()
				if err := Apply(batch, nil, testShard, rev, writes); err != nil {
					b.Fatal(err)
				}
				if err := batch.Commit(); err != nil {
					b.Fatal(err)
				}
				derived.Applied(rev, writes)
				derived.Committed(rev)
			}
		}
		if _, err := countBlocks(e, counts, newest, 10*c.keys); err != nil {
			b.Fatal(err)
		}
		for _, name := range []string{"Page", "Range"} {
			b.Run(fmt.Sprintf("%s/%d/%d", name, c.keys, c.versions), func(b *testing.B) {
				v := View{Reader: e, At: rev, Current: rev, Derived: derived}
				for i := 0; b.Loop(); i++ {
					first := i * 31 % (c.keys / 2)
					req := kv.RangeRequest{
						Range: kv.Range{Start: benchKey(first), End: benchKey(c.keys - 30)},
						Limit: 100, WantCount: name == "Page",
					}
					resp, _ := rangeInParts(b, v, req, 10_000)
					if req.WantCount && resp.Count != int64(c.keys-30-first) {
						b.Fatal("wrong count", resp.Count, c.keys-30-first)
					}
				}
			})
		}
		if err := e.Close(); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkCreate applies writes that create keys, with and without counting them.
func BenchmarkCreate(b *testing.B) {
	for _, counted := range []bool{false, true} {
		b.Run(fmt.Sprintf("Counted=%v", counted), func(b *testing.B) {
			e, err := pebble.Open("", pebble.Options{FS: vfs.NewMem()})
			if err != nil {
				b.Fatal(err)
			}
			rev := kv.FirstRevision
			counts := rangestat.New(rangestat.DefaultBounds(), kv.Range{}, rev)
			derived := counting(counts)
			batch := e.NewBatch()
			for b.Loop() {
				rev++
				writes := []Write{{
					Key: benchKey(int(rev) * 7919 % 1_000_003), Value: make([]byte, 256),
					Create: rev, Version: 1,
				}}
				if err := Apply(batch, nil, testShard, rev, writes); err != nil {
					b.Fatal(err)
				}
				if counted {
					derived.Applied(rev, writes)
					derived.Committed(rev)
				}
				if rev%32 != 0 {
					continue
				}
				if err := batch.Commit(); err != nil {
					b.Fatal(err)
				}
				batch = e.NewBatch()
				if counted {
					if _, err := countBlocks(e, counts, newest, 500); err != nil {
						b.Fatal(err)
					}
				}
			}
			if err := errors.Join(batch.Close(), e.Close()); err != nil {
				b.Fatal(err)
			}
		})
	}
}
