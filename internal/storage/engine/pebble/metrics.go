package pebble

import (
	"weak"

	"github.com/cockroachdb/pebble/v2"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// DiskUsage implements engine.Engine. It includes the memtables, since nothing may
// prevent their flush.
func (e *Engine) DiskUsage() (bytes, inUse int64) {
	unflushed := e.durable.bytes() // first, or a flush that ends now would be in neither
	m := e.db.Metrics()
	used := filesBytes(m) + unflushed
	idle := unreferencedBytes(m) + m.BlobFiles.ObsoleteSize + m.BlobFiles.ZombieSize +
		m.WAL.ObsoletePhysicalSize + m.Table.ObsoleteSize + m.Table.ZombieSize +
		uint64(m.Compact.InProgressBytes) + // they take the place of other files
		m.Table.Garbage.PointDeletionsBytesEstimate + m.Table.Garbage.RangeDeletionsBytesEstimate
	return int64(used), int64(used - min(idle, used))
}

// filesBytes returns the size of all files. Of the blob files that are in use, Pebble's own sum
// has only the changes since it was opened.
func filesBytes(m *pebble.Metrics) uint64 {
	return m.DiskSpaceUsage() - m.BlobFiles.Local.LiveSize + m.BlobFiles.LiveSize
}

// measuredBounds is the result of BoundsBytes for a state of the tables, which it does not pin.
type measuredBounds struct {
	state any
	bytes int64
}

// BoundsBytes implements engine.FileLister.
func (e *Engine) BoundsBytes() int64 {
	state := e.db.DebugCurrentVersion()
	now := &measuredBounds{state: weak.Make(state)}
	if last := e.bounds.Load(); last != nil && last.state == now.state {
		return last.bytes
	}
	for _, level := range state.Levels {
		for t := range level.All() {
			now.bytes += int64(len(t.Smallest().UserKey) + len(t.Largest().UserKey))
		}
	}
	e.bounds.Store(now)
	return now.bytes
}

// SpanBytes implements engine.Engine.
func (e *Engine) SpanBytes(span engine.Span) (uint64, error) {
	n, err := e.db.EstimateDiskUsage(align(span.Start), align(span.End))
	return n, wrap(err, "measure a span")
}

// unreferencedBytes is about what blob files take for values whose keys are gone. They
// are compressed, and Pebble counts them as they were before.
func unreferencedBytes(m *pebble.Metrics) uint64 {
	b := &m.BlobFiles
	if b.ValueSize == 0 {
		return 0
	}
	unreferenced := 1 - float64(b.ReferencedValueSize)/float64(b.ValueSize)
	return uint64(unreferenced * float64(b.LiveSize))
}

// Lag implements engine.Engine. It counts memtables by their size: the first of them are small, and
// not flushed one by one.
func (e *Engine) Lag() engine.Lag {
	m := e.db.Metrics()
	switch sublevels := m.Levels[0].Sublevels; {
	case m.MemTable.Size >= e.behindBytes || sublevels >= l0Behind:
		return engine.Behind
	case sublevels >= l0Strained:
		return engine.Strained
	}
	return engine.KeepsUp
}

// Metrics implements engine.Engine.
func (e *Engine) Metrics() map[string]float64 {
	m := e.db.Metrics()
	return map[string]float64{
		"disk_bytes":               float64(filesBytes(m)),
		"memtable_bytes":           float64(m.MemTable.Size),
		"tables":                   float64(m.Total().TablesCount),
		"l0_tables":                float64(m.Levels[0].TablesCount),
		"read_amplification":       float64(m.ReadAmp()),
		"flushes_total":            float64(m.Flush.Count),
		"ingests_total":            float64(m.Ingest.Count),
		"ingested_tables_total":    float64(m.Total().TablesIngested),
		"compactions_total":        float64(m.Compact.Count),
		"compactions_failed_total": float64(m.Compact.FailedCount),
		"compaction_debt_bytes":    float64(m.Compact.EstimatedDebt),
		"cache_bytes":              float64(m.BlockCache.Size),
		"cache_hits_total":         float64(m.BlockCache.Hits),
		"cache_misses_total":       float64(m.BlockCache.Misses),
		"filter_hits_total":        float64(m.Filter.Hits),
		"filter_misses_total":      float64(m.Filter.Misses),
		"snapshots":                float64(m.Snapshots.Count),
		"iterators":                float64(m.TableIters),
		"reclaims_total":           float64(e.events.counts.reclaims.Load()),
		"blob_files":               float64(m.BlobFiles.LiveCount),
		"blob_file_bytes":          float64(m.BlobFiles.LiveSize),
		"garbage_bytes": float64(unreferencedBytes(m) +
			m.Table.Garbage.PointDeletionsBytesEstimate +
			m.Table.Garbage.RangeDeletionsBytesEstimate),
		"write_stalls_total":      float64(e.events.counts.writeStalls.Load()),
		"background_errors_total": float64(e.events.counts.failures.Load()),
		"corruptions_total":       float64(e.events.counts.corruptions.Load()),
	}
}
