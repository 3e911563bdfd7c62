package objects

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"
)

// BenchmarkCompression writes pods to a table of Pebble in memory, and reads them again, with
// each of its compressions. A pod is a block of its own, as it is in a blob file.
func BenchmarkCompression(b *testing.B) {
	m, size := NewMaker(), 0
	pods := make([][]byte, 10*Deployments)
	for i := range pods {
		pods[i] = m.Pod(i % Deployments)
		size += len(pods[i])
	}
	for _, profile := range []*sstable.CompressionProfile{
		sstable.NoCompression, sstable.SnappyCompression, sstable.MinLZCompression,
		sstable.BalancedCompression, sstable.ZstdCompression,
	} {
		b.Run(profile.Name, func(b *testing.B) {
			var writes, reads []time.Duration
			var table *objstorage.MemObj
			for b.Loop() {
				began := time.Now()
				table = writeTable(b, profile, pods)
				written := time.Now()
				readTable(b, table)
				writes, reads = append(writes, written.Sub(began)), append(reads, time.Since(written))
			}
			// The least times are those that other programs did not disturb.
			b.ReportMetric(float64(slices.Min(writes).Microseconds())/float64(len(pods)), "write-µs/pod")
			b.ReportMetric(float64(slices.Min(reads).Microseconds())/float64(len(pods)), "read-µs/pod")
			b.ReportMetric(100*float64(table.Size())/float64(size), "%-of-size")
		})
	}
}

func writeTable(b *testing.B, p *sstable.CompressionProfile, pods [][]byte) *objstorage.MemObj {
	b.Helper()
	table := &objstorage.MemObj{}
	w := sstable.NewWriter(table, sstable.WriterOptions{
		Compression: p, TableFormat: sstable.TableFormatMax,
	})
	for i, pod := range pods {
		if err := w.Set(fmt.Appendf(nil, "%06d", i), pod); err != nil {
			b.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		b.Fatal(err)
	}
	return table
}

func readTable(b *testing.B, table *objstorage.MemObj) {
	b.Helper()
	r, err := sstable.NewMemReader(table.Data(), sstable.ReaderOptions{})
	if err != nil {
		b.Fatal(err)
	}
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		b.Fatal(err)
	}
	for pair := it.First(); pair != nil && err == nil; pair = it.Next() {
		_, _, err = pair.Value(nil)
	}
	if err := errors.Join(err, it.Close(), r.Close()); err != nil {
		b.Fatal(err)
	}
}
