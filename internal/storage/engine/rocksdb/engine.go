//go:build rocksdb

package rocksdb

/*
#cgo CXXFLAGS: -std=c++17 -O2
#cgo !rocksdb_static LDFLAGS: -lrocksdb -lstdc++
#cgo rocksdb_static LDFLAGS: -l:librocksdb.a -l:libsnappy.a -l:liblz4.a -l:libzstd.a
#cgo rocksdb_static LDFLAGS: -l:libbz2.a -l:libz.a -l:libstdc++.a -lgflags -lm -ldl -lpthread
#cgo noescape rocks_write
#cgo noescape rocks_get
#cgo noescape rocks_seek
#cgo noescape rocks_iter_move
#include "binding.h"
#include <stdlib.h>
*/
import "C"

import (
	"cmp"
	"errors"
	"fmt"
	"runtime/cgo"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

const (
	// Writes stall at stallFactor times the memory at which the engine is behind.
	// Writers should pause before that.
	stallFactor = 2
	// tableBytesMax is the maximum size of a table.
	tableBytesMax = 64 << 20
	// l0Compact, l0Slow and l0Stop count tables in L0, each of which every read
	// searches; the others are for Engine.Lag.
	l0Compact  = 4
	l0Strained = 8
	l0Behind   = 12
	l0Slow     = 24
	l0Stop     = 36
)

// Engine is an engine.Engine on RocksDB.
type Engine struct {
	db  *C.rocks_db
	dir string
	engine.Options
	events *events
	// self and files are the handles through which callbacks find the events and the file
	// systems.
	self, files cgo.Handle
	// open is locked for reading by all calls of the engine, so that none uses a closed
	// one.
	open      sync.RWMutex
	closed    bool
	reclaimer *reclaimer
	// ingests counts ingests, to name their files, and iterators the open iterators.
	ingests   atomic.Uint64
	iterators atomic.Int64
	// tableBytes is the size at which an ingest starts another table.
	tableBytes int
	// boundsBytes is the last result of BoundsBytes, and boundsOf the state that it is of.
	boundsBytes, boundsOf atomic.Int64
}

var _ engine.Engine = (*Engine)(nil)

// Open opens the engine in dir, which it creates if necessary. It fails if another
// process has it open, and with kv.ErrCorrupt if files are damaged.
func Open(dir string, opts engine.Options) (*Engine, error) {
	opts = opts.WithDefaults()
	e := &Engine{dir: dir, Options: opts, events: newEvents(&opts), tableBytes: tableBytesMax}
	e.FS = cmp.Or[vfs.FS](opts.FS, vfs.Default)
	e.WaitingFS = cmp.Or(opts.WaitingFS, e.FS)
	e.events.manifest = newManifest(e.WaitingFS, dir)
	e.reclaimer = newReclaimer()
	e.self = cgo.NewHandle(e.events)
	if e.WaitingFS != vfs.Default {
		e.files = cgo.NewHandle(&e.Options)
	}
	if err := e.start(); err != nil {
		if e.db != nil { // its threads would go on, and ask for files
			err = errors.Join(err, e.wrap(C.rocks_close(e.db), "close"), e.events.manifest.close())
		}
		e.forget()
		return nil, err
	}
	return e, nil
}

func (e *Engine) start() error {
	if err := e.events.manifest.inspect(); err != nil {
		return err
	}
	if !e.ReadOnly {
		if err := checkNewest(e.FS, e.dir); err != nil {
			return err
		}
		if err := e.makeDir(); err != nil {
			return err
		}
	}
	dir := C.CString(e.dir)
	defer C.free(unsafe.Pointer(dir))
	options := e.rocksOptions()
	if err := e.wrap(C.rocks_open(dir, &options, &e.db), "open "+e.dir); err != nil {
		return openDamage(err)
	}
	if e.ReadOnly {
		return nil
	}
	return e.noteManifest()
}

// noteManifest notes how far the manifest is synced. The caller has called enter, or has
// exclusive access.
func (e *Engine) noteManifest() error {
	r := C.rocks_manifest(e.db)
	if err := e.wrap(r, "ask for the manifest"); err != nil {
		return err
	}
	return e.events.manifest.synced(uint64(r.count), int64(r.size))
}

func (e *Engine) rocksOptions() C.rocks_options {
	return C.rocks_options{
		cache_bytes: C.uint64_t(e.CacheBytes), memtable_bytes: C.uint64_t(e.MemtableBytes),
		table_bytes:     C.uint64_t(min(tableBytesMax, e.MemtableBytes)),
		memtables:       C.int(stallFactor * e.UnflushedBytes / e.MemtableBytes),
		tables_open:     tablesOpen(e.TablesMax),
		uncompressed:    flag(e.Compression == engine.Uncompressed),
		background_jobs: C.int(1 + e.Compactions),
		read_only:       flag(e.ReadOnly), debug: flag(e.events.debug),
		l0_compact: l0Compact, l0_slow: l0Slow, l0_stop: l0Stop,
		owner: C.uintptr_t(e.self), files: C.uintptr_t(e.files),
	}
}

// tablesOpen returns the option for a limit of open tables; -1 means no limit.
func tablesOpen(most int) C.int {
	if most >= engine.TablesDefault {
		return -1
	}
	return C.int(most)
}

func flag(b bool) C.int {
	if b {
		return 1
	}
	return 0
}

// makeDir makes the directory, with an empty one for ingests. RocksDB makes the names in it
// durable, but not its own.
func (e *Engine) makeDir() error {
	missing := []string{}
	for path := e.dir; ; path = e.FS.PathDir(path) {
		if _, err := e.FS.Stat(path); err == nil || path == e.FS.PathDir(path) {
			break
		}
		missing = append(missing, path)
	}
	ingests := e.FS.PathJoin(e.dir, engine.IngestDir)
	err := errors.Join(e.FS.RemoveAll(ingests), e.WaitingFS.MkdirAll(ingests, 0o755))
	if err != nil {
		return fmt.Errorf("rocksdb: make %s: %w", ingests, err)
	}
	for _, path := range missing {
		parent, err := e.FS.OpenDir(e.FS.PathDir(path))
		if err != nil {
			return fmt.Errorf("rocksdb: make %s: %w", path, err)
		}
		if err := errors.Join(parent.Sync(), parent.Close()); err != nil {
			return fmt.Errorf("rocksdb: make %s: %w", path, err)
		}
	}
	return nil
}

// forget releases the callbacks' handles.
func (e *Engine) forget() {
	e.self.Delete()
	if e.files != 0 {
		e.files.Delete()
	}
}

// enter begins a call of RocksDB, which leave ends. It fails after Close.
func (e *Engine) enter() error {
	e.open.RLock()
	if e.closed {
		e.open.RUnlock()
		return kv.ErrStopped
	}
	return nil
}

func (e *Engine) leave() { e.open.RUnlock() }

// Flush implements engine.Engine: it writes the memtables to tables.
func (e *Engine) Flush() error {
	if err := e.enter(); err != nil {
		return err
	}
	defer e.leave()
	if err := e.wrap(C.rocks_flush(e.db), "flush"); err != nil {
		return err
	}
	return e.noteManifest()
}

// Close implements engine.Engine. It flushes, so that the next Open has all of it.
func (e *Engine) Close() error {
	e.reclaimer.Close()
	var err error
	if !e.ReadOnly {
		err = e.Flush()
	}
	if !e.events.closing.Swap(true) {
		close(e.events.ended)
	}
	e.open.Lock()
	defer e.open.Unlock()
	if e.closed {
		return err
	}
	e.closed = true
	err = errors.Join(err, e.wrap(C.rocks_close(e.db), "close"), e.events.manifest.close())
	e.forget()
	return err
}
