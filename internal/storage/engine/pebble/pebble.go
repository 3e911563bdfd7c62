// Package pebble is the storage engine of a real node: engine.Engine on
// Pebble (github.com/cockroachdb/pebble), a log-structured merge tree.
//
// It owns the tuning of Pebble, its key order and filters, the way in which
// an ingest becomes one atomic step, and the translation of Pebble's events,
// errors and metrics. Only package node and tests open it; everyone else sees
// engine.Engine.
//
//	Commit ──▶ memtable ──flush──▶ L0 ──compaction──▶ L6
//	                                ▲                 ▲
//	 large Ingest ── synced tables ─┴─────────────────┘
//
// Invariants:
//
//  1. Memtables are flushed in the order of the commits, each as a whole, and Pebble
//     keeps no log of its own. So a crash leaves a prefix of the commits, and so does
//     a manifest that lost its end (docs/decisions/0013).
//  2. What is in sstables is durable, and nothing else counts as durable:
//     DurableGet reads them alone, and Flush moves all commits there.
//  3. An ingest is durable after everything committed before it. A small one
//     is a batch and a flush, a large one goes to the sstables directly.
//  4. Open writes a new manifest before it removes a table. What it reads may be in the
//     page cache alone, if a sync failed before. Pebble does so because it finds a log,
//     though an empty one; TestFailedSyncOfManifest would notice if it did not.
//  5. Files in the directory "ingest" belong to no engine state: Open
//     removes what a crash left there.
package pebble

import (
	"cmp"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Options are engine.Options.
type Options = engine.Options

// Engine is an engine.Engine on Pebble.
type Engine struct {
	db      *pebble.DB
	dir     string
	options *pebble.Options
	events  *events
	durable durable
	// noting notes how far the manifest is synced, and which tables there are. badNotes
	// is the damage of these notes that was found, if any.
	noting *recordingFS
	// waiting is Options.WaitingFS.
	waiting  vfs.FS
	badNotes error
	// scheduler begins compactions.
	scheduler *scheduler
	// reclaimer gives space back.
	reclaimer *reclaimer
	// ingests counts ingests, to name their files.
	ingests atomic.Uint64
	// tableBytes is the size at which an ingest starts another table.
	tableBytes uint64
	// behindBytes is how much there is in memtables when the engine is behind.
	behindBytes uint64
	// closingSnapshots counts the goroutines of snapshot.Close.
	closingSnapshots sync.WaitGroup
	parts            partSizes
	limit            cacheLimit
	bounds           atomic.Pointer[measuredBounds]
}

var _ engine.Engine = (*Engine)(nil)

var discard = slog.New(slog.DiscardHandler)

// Open opens the engine in dir, which it creates if necessary. It fails if another
// process has it open, and with kv.ErrCorrupt if files are damaged; then it has changed
// nothing. The time depends on the commits that are in no sstable, not on the size of
// the data.
func Open(dir string, opts Options) (*Engine, error) {
	e := newEngine(dir, opts)
	if err := e.events.stuck.unless(e.open); err != nil {
		return nil, wrap(err, "open "+dir)
	}
	if opts.ReadOnly {
		return e, nil
	}
	if err := e.resetIngestDir(); err != nil {
		return nil, errors.Join(err, e.db.Close(), e.noting.close())
	}
	e.scheduler.start()
	e.reclaimLeftovers()
	return e, nil
}

// newEngine returns an engine that is not open yet.
func newEngine(dir string, opts Options) *Engine {
	opts = opts.WithDefaults()
	e := &Engine{
		dir:         dir,
		tableBytes:  tableBytesDefault,
		behindBytes: opts.UnflushedBytes,
		reclaimer:   newReclaimer(opts.Pressure),
	}
	e.events = newEvents(&opts, &e.durable)
	e.scheduler = newScheduler(func() {
		e.events.sizing.fileBytes.Store(filesBytes(e.db.Metrics()))
	})
	e.options = pebbleOptions(opts, e.events, e.reclaimer, e.scheduler)
	e.waiting = cmp.Or(opts.WaitingFS, e.options.FS)
	return e
}

// open lets Pebble open the inspected directory.
func (e *Engine) open() error {
	e.events.path, e.events.cuts.readSamples = e.path, e.readSamples
	found, err := inspect(e.options.FS, e.dir, e.options)
	if err != nil {
		return err
	}
	if found.torn > 0 {
		e.events.log.Warn("dropped an incomplete record at the end of the manifest",
			"offset", found.torn)
	}
	ledger, err := readLedger(e.waiting, e.dir)
	if err != nil {
		return err
	}
	if err := e.compareTables(ledger); err != nil {
		return err
	}
	blobs, err := e.readBlobs()
	if err != nil {
		return err
	}
	if err := e.dropUningested(); err != nil {
		return err
	}
	e.badNotes = found.note
	e.noting = newRecordingFS(e, ledger, blobs)
	e.options.FS, e.options.Cache = e.noting, pebble.NewCache(e.options.CacheSize)
	defer e.options.Cache.Unref() // Pebble holds it until Close
	if e.db, err = pebble.Open(e.dir, e.options); err != nil {
		e.scheduler.Unregister() // Pebble leaves that out
		return errors.Join(e.openDamage(err), e.noting.close())
	}
	if err = e.enterTables(); err != nil {
		return errors.Join(err, e.db.Close(), e.noting.close())
	}
	if e.badNotes != nil {
		e.events.log.Warn("replaced damaged checksums of the storage engine's files",
			"err", e.badNotes)
	}
	return nil
}

// Get implements engine.Reader.
func (e *Engine) Get(key []byte) ([]byte, error) {
	return e.get(e.db, key)
}

// SeekPrefix implements engine.Reader.
func (e *Engine) SeekPrefix(prefix, seek []byte) (key, value []byte, err error) {
	return e.seekPrefix(e.db, prefix, seek)
}

// NewIter implements engine.Reader.
func (e *Engine) NewIter(lower, upper []byte) (engine.Iterator, error) {
	return e.newIter(e.db, lower, upper)
}

// NewSnapshot implements engine.Engine.
func (e *Engine) NewSnapshot() engine.Snapshot {
	return snapshot{engine: e, snapshot: e.db.NewSnapshot()}
}

// NewBatch implements engine.Engine.
func (e *Engine) NewBatch() engine.Batch {
	return &batch{engine: e, batch: e.db.NewBatch(pebble.WithMaxRetainedSizeBytes(batchKeptBytes))}
}
