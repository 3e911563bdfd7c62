//go:build rocksdb

package rocksdb

/*
#include "binding.h"
#include <stdlib.h>
*/
import "C"

import (
	"errors"
	"fmt"
	"unsafe"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

const (
	// ingestBatchBytes is the maximum size of an ingest that is one batch. A larger one
	// is written to tables, beside the memtables.
	ingestBatchBytes = 256 << 10
)

var errIngestUsed = errors.New("rocksdb: ingest was already committed or aborted")

// ingest implements engine.Ingest. Pairs gather in pairs; once there are too many they move
// to tables.
type ingest struct {
	engine *Engine
	order  *engine.IngestOrder
	pairs  [][2][]byte
	bytes  int
	tables *tables
	used   bool
}

// NewIngest implements engine.Engine.
func (e *Engine) NewIngest(spans []engine.Span) (engine.Ingest, error) {
	if e.ReadOnly {
		return nil, errors.New("rocksdb: ingest: the engine is open for reading")
	}
	order, err := engine.NewIngestOrder(spans)
	if err != nil {
		return nil, err
	}
	return &ingest{engine: e, order: order}, nil
}

func (i *ingest) Add(key, value []byte) error {
	if i.used {
		return errIngestUsed
	}
	if err := i.order.Next(key); err != nil {
		return err
	}
	if i.tables == nil && i.bytes+len(key)+len(value) > ingestBatchBytes {
		i.tables = i.engine.newTables(i.order.Spans())
		for _, p := range i.pairs {
			if err := i.tables.add(p[0], p[1]); err != nil {
				return err
			}
		}
		i.pairs = nil
	}
	if i.tables != nil {
		return i.tables.add(key, value)
	}
	i.bytes += len(key) + len(value)
	copied := append(append(make([]byte, 0, len(key)+len(value)), key...), value...)
	i.pairs = append(i.pairs, [2][]byte{copied[:len(key)], copied[len(key):]})
	return nil
}

func (i *ingest) Finish() error {
	if i.used {
		return errIngestUsed
	}
	i.order.End()
	if i.tables == nil {
		return nil
	}
	return i.tables.finish()
}

func (i *ingest) Commit() error {
	if i.used {
		return errIngestUsed
	}
	i.used = true
	if i.tables != nil {
		return i.tables.commit()
	}
	b := i.engine.newBatch()
	for _, s := range i.order.Spans() {
		if err := b.DeleteRange(s.Start, s.End); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	for _, p := range i.pairs {
		if err := b.Set(p[0], p[1]); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	if err := b.Commit(); err != nil {
		return err
	}
	return i.engine.Flush()
}

func (i *ingest) Abort() error {
	if i.used {
		return nil
	}
	i.used = true
	if i.tables != nil {
		return i.tables.abort()
	}
	return nil
}

// tables writes an ingest to tables, which RocksDB takes all in a single atomic step. A range
// deletion in each of them empties its part of the spans: it deletes what is older than the
// table and nothing of the table.
//
//	spans      [02 S …)     [04 a   …   04 m)       [05 S …)
//	tables     │ table 1 │  │ table 2 │ table 3 │   │ table 4 │
//	deletions  ├─────────┤  ├─────────┼─────────┤   ├─────────┤
type tables struct {
	engine *Engine
	spans  []engine.Span
	// span is the index of the span that is being written, and start the first key that the
	// current table is responsible for.
	span  int
	start []byte
	table *C.rocks_table
	bytes int
	name  string
	paths []string
}

func (e *Engine) newTables(spans []engine.Span) *tables {
	return &tables{
		engine: e, spans: spans, start: spans[0].Start,
		name: fmt.Sprintf("%06d", e.ingests.Add(1)),
	}
}

// add writes the next pair. It lies in the current span or a later one.
func (t *tables) add(key, value []byte) error {
	for string(key) >= string(t.spans[t.span].End) {
		if err := t.endSpan(); err != nil {
			return err
		}
	}
	if t.table != nil && t.bytes > t.engine.tableBytes {
		if err := t.endTable(key); err != nil {
			return err
		}
	}
	if err := t.open(); err != nil {
		return err
	}
	r := C.rocks_table_add(t.table, chars(key), C.size_t(len(key)), chars(value),
		C.size_t(len(value)))
	t.bytes = int(r.size)
	return t.engine.wrap(r, "ingest")
}

// open makes sure that there is a table to write to.
func (t *tables) open() error {
	if t.table != nil {
		return nil
	}
	base := fmt.Sprintf("%s-%04d.sst", t.name, len(t.paths))
	path := t.engine.FS.PathJoin(t.engine.dir, engine.IngestDir, base)
	name := C.CString(path)
	defer C.free(unsafe.Pointer(name))
	if err := t.engine.enter(); err != nil {
		return err
	}
	defer t.engine.leave()
	t.paths = append(t.paths, path)
	return t.engine.wrap(C.rocks_table_new(t.engine.db, name, &t.table), "ingest")
}

// endSpan finishes the current span and moves to the next, if there is one.
func (t *tables) endSpan() error {
	if err := t.endTable(t.spans[t.span].End); err != nil {
		return err
	}
	if t.span++; t.span < len(t.spans) {
		t.start = t.spans[t.span].Start
	}
	return nil
}

// endTable finishes the current table, which is responsible for [t.start, end). A span has
// one even if it got no pairs.
func (t *tables) endTable(end []byte) error {
	if err := t.open(); err != nil {
		return err
	}
	r := C.rocks_table_finish(t.table, chars(t.start), C.size_t(len(t.start)), chars(end),
		C.size_t(len(end)))
	t.start = append([]byte(nil), end...)
	t.close()
	return t.engine.wrap(r, "ingest")
}

func (t *tables) close() {
	if t.table != nil {
		C.rocks_table_free(t.table)
		t.table, t.bytes = nil, 0
	}
}

// finish ends the spans that are left.
func (t *tables) finish() error {
	for t.span < len(t.spans) {
		if err := t.endSpan(); err != nil {
			return err
		}
	}
	return nil
}

// commit puts the tables in place. A failure leaves the engine as it was.
func (t *tables) commit() error {
	if err := t.finish(); err != nil {
		return errors.Join(err, t.abort())
	}
	// The tables are durable at once, and must not survive a crash that earlier commits do
	// not.
	if err := t.engine.Flush(); err != nil {
		return errors.Join(err, t.abort())
	}
	if err := t.ingest(); err != nil {
		return errors.Join(err, t.abort())
	}
	return nil
}

func (t *tables) ingest() error {
	if err := t.engine.enter(); err != nil {
		return err
	}
	defer t.engine.leave()
	list := C.malloc(C.size_t(len(t.paths)) * C.size_t(unsafe.Sizeof(uintptr(0))))
	defer C.free(list)
	names := unsafe.Slice((**C.char)(list), len(t.paths))
	for i, path := range t.paths {
		names[i] = C.CString(path)
		defer C.free(unsafe.Pointer(names[i]))
	}
	r := C.rocks_ingest(t.engine.db, (**C.char)(list), C.size_t(len(names)))
	t.engine.events.ingestedTables.Add(int64(len(names)))
	return t.engine.wrap(r, "ingest")
}

// abort closes and removes the files.
func (t *tables) abort() error {
	t.close()
	var errs []error
	for _, path := range t.paths {
		errs = append(errs, t.engine.FS.Remove(path))
	}
	t.paths = nil
	return errors.Join(errs...)
}
