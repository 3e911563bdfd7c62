//go:build rocksdb

package rocksdb

/*
#include "binding.h"
#include <stdlib.h>
*/
import "C"

import (
	"context"
	"errors"
	"fmt"
	"unsafe"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// number returns an integer property of RocksDB, or 0 after Close.
func (e *Engine) number(name string) int64 {
	if e.enter() != nil {
		return 0
	}
	defer e.leave()
	text := C.CString("rocksdb." + name)
	defer C.free(unsafe.Pointer(text))
	return int64(C.rocks_number(e.db, text))
}

// BoundsBytes implements engine.FileLister.
func (e *Engine) BoundsBytes() int64 {
	state := e.number("current-super-version-number")
	if e.boundsOf.Swap(state) != state && e.enter() == nil {
		defer e.leave()
		e.boundsBytes.Store(int64(C.rocks_bounds_bytes(e.db)))
	}
	return e.boundsBytes.Load()
}

// LimitCache implements engine.FileLister.
func (e *Engine) LimitCache(bytes int64) {
	if e.enter() == nil {
		defer e.leave()
		C.rocks_limit_cache(e.db, C.uint64_t(min(bytes, e.CacheBytes)))
	}
}

// DiskUsage implements engine.Engine. It includes the memtables, since nothing may
// prevent their flush.
func (e *Engine) DiskUsage() (bytes, inUse int64) {
	used := e.number("total-sst-files-size") + e.events.unflushed.Load() + e.events.flushing.Load()
	return used, used - min(used, e.garbage())
}

// garbage estimates the disk space that is yet to be reclaimed.
func (e *Engine) garbage() int64 {
	idle := max(0, e.number("total-sst-files-size")-e.number("live-sst-files-size"))
	for _, s := range e.reclaimer.deletions.All() {
		idle += s.Bytes
	}
	return idle
}

// Lag implements engine.Engine.
func (e *Engine) Lag() engine.Lag {
	// Only the next commit flushes an overfull memtable, so its excess must not pause the writers.
	excess := max(0, e.number("cur-size-active-mem-table")-int64(e.MemtableBytes))
	unflushed := e.number("cur-size-all-mem-tables") - excess
	switch tables := e.number("num-files-at-level0"); {
	case tables >= l0Behind || unflushed >= int64(e.UnflushedBytes):
		return engine.Behind
	case tables >= l0Strained:
		return engine.Strained
	}
	return engine.KeepsUp
}

// Metrics implements engine.Engine.
func (e *Engine) Metrics() map[string]float64 {
	counts := &e.events.counts
	m := map[string]float64{
		"blob_files": 0, "blob_file_bytes": 0, // values are with their keys
		"garbage_bytes":            float64(e.garbage()),
		"iterators":                float64(e.iterators.Load()),
		"flushes_total":            float64(counts.flushes.Load()),
		"compactions_total":        float64(counts.compactions.Load()),
		"compactions_failed_total": float64(counts.compactionsFailed.Load()),
		"reclaims_total":           float64(counts.reclaims.Load()),
		"write_stalls_total":       float64(counts.stalls.Load()),
		"background_errors_total":  float64(counts.failures.Load()),
		"corruptions_total":        float64(counts.corruptions.Load()),
		"ingests_total":            float64(e.ingests.Load()),
		"ingested_tables_total":    float64(counts.ingestedTables.Load()),
	}
	e.countReads(m)
	e.countTables(m)
	for name, property := range map[string]string{
		"disk_bytes":            "total-sst-files-size",
		"memtable_bytes":        "cur-size-all-mem-tables",
		"l0_tables":             "num-files-at-level0",
		"compaction_debt_bytes": "estimate-pending-compaction-bytes",
		"cache_bytes":           "block-cache-usage",
		"snapshots":             "num-snapshots",
	} {
		m[name] = float64(e.number(property))
	}
	return m
}

func (e *Engine) countReads(m map[string]float64) {
	if e.enter() != nil {
		return
	}
	defer e.leave()
	var counts [4]C.uint64_t
	C.rocks_reads(e.db, &counts[0])
	m["cache_hits_total"], m["cache_misses_total"] = float64(counts[0]), float64(counts[1])
	m["filter_hits_total"], m["filter_misses_total"] = float64(counts[2]), float64(counts[3])
}

// levels is how many levels RocksDB has.
const levels = 7

// countTables counts the tables, and the read amplification: each L0 table, and every
// other level that has some.
func (e *Engine) countTables(m map[string]float64) {
	tables, layers := int64(0), int64(0)
	for level := range levels {
		n := e.number(fmt.Sprintf("num-files-at-level%d", level))
		tables += n
		if level > 0 {
			n = min(n, 1)
		}
		layers += n
	}
	m["tables"], m["read_amplification"] = float64(tables), float64(layers)
}

// MeasureSpan implements engine.Engine. Values are with their keys, so the estimate is accurate.
func (e *Engine) MeasureSpan(s engine.Span) (uint64, error) { return e.SpanBytes(s) }

// SpanBytes implements engine.Engine.
func (e *Engine) SpanBytes(s engine.Span) (uint64, error) {
	if err := e.enter(); err != nil {
		return 0, err
	}
	defer e.leave()
	return uint64(C.rocks_span_bytes(e.db, chars(s.Start), C.size_t(len(s.Start)),
		chars(s.End), C.size_t(len(s.End)))), nil
}

// compact frees the space of a span's deleted data, or returns soon after the end of ctx. RocksDB
// compacts a few tables at a time, and leaves most of its threads to others.
func (e *Engine) compact(ctx context.Context, s engine.Span) error {
	if err := e.enter(); err != nil {
		return err
	}
	defer e.leave()
	c := C.rocks_compaction_new()
	defer C.rocks_compaction_free(c)
	ended := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		C.rocks_compaction_cancel(c)
		close(ended)
	})
	err := e.wrap(C.rocks_compact(e.db, c, chars(s.Start), C.size_t(len(s.Start)),
		chars(s.End), C.size_t(len(s.End))), "compact")
	if !stop() {
		<-ended // before c is freed
		return ctx.Err()
	}
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		return err
	}
	e.events.reclaims.Add(1)
	return nil
}
