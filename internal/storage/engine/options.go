package engine

import (
	"cmp"
	"log/slog"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/pace"
)

// Options tune an engine that keeps files. The zero value is good for a real node.
type Options struct {
	// FS is where the files are; nil is the operating system's disk.
	FS vfs.FS
	// WaitingFS is FS with writes that wait while the disk is full; nil is FS. An engine uses it
	// for the writes whose failure would end it.
	WaitingFS vfs.FS
	// CacheBytes is the size of the block cache, 0 for 128 MiB. It may shrink while many
	// memtables wait to be flushed.
	CacheBytes int64
	// MemtableBytes is the size at which a memtable is flushed, 0 for 16 MiB.
	MemtableBytes uint64
	// UnflushedBytes is the total memtable size at which the engine is Behind: at least
	// two memtables, 0 for twelve. Writes stall at twice as much.
	UnflushedBytes uint64
	// TablesMax roughly limits the open data files, 0 for TablesDefault. Pebble keeps up
	// to 64 open in any case.
	TablesMax int
	// Compression is the compression of new tables, "" for Snappy.
	Compression Compression
	// Compactions limits concurrent compactions, 0 for CompactionsDefault.
	Compactions int
	// Logger gets the engine's events; nil drops them.
	Logger *slog.Logger
	// ReadOnly opens an existing directory without writing to it.
	ReadOnly bool
	// OnFlush is called when a memtable was flushed, so that DurableGet may
	// show more than before. It must not block nor call the engine.
	OnFlush func()
	// OnWork is called when a goroutine begins a flush or a compaction, and when it ends one. It
	// must neither block nor call the engine.
	OnWork func(begins bool)
	// Pressure returns the pressure of the node, which paces Reclaim. The default is pace.Idle.
	Pressure func() pace.Pressure
	// OnFailure is called once, with the first error after which the engine is
	// unusable: a table that fails its checks (Damage), a failed flush or compaction
	// (except a compaction without space, which is retried), or a failed sync. The
	// process should then stop: later flushes fail, and commits may block for ever.
	// OnFailure must neither block nor call the engine.
	OnFailure func(error)
}

// Compression is how tables are compressed. An engine can read all kinds.
type Compression string

const (
	// Snappy is fast, and halves most text.
	Snappy Compression = "snappy"
	// Uncompressed suits values that are compressed already.
	Uncompressed Compression = "none"
)

// OpenCheckBytes is how much of its tables an engine verifies when it is opened for
// writing, the newest first: a fraction of a second.
const OpenCheckBytes = 256 << 20

// TablesDefault is the default of Options.TablesMax. RocksDB keeps all tables open then.
const TablesDefault = 1000

// CompactionsDefault is the default of Options.Compactions.
const CompactionsDefault = 2

const (
	cacheBytesDefault    = 128 << 20
	memtableBytesDefault = 16 << 20
	memtablesDefault     = 12
	memtablesMin         = 2 // including the active memtable
)

// WithDefaults replaces zeros by defaults. Engines call it first.
func (o Options) WithDefaults() Options {
	o.CacheBytes = cmp.Or(o.CacheBytes, cacheBytesDefault)
	o.MemtableBytes = cmp.Or(o.MemtableBytes, memtableBytesDefault)
	o.UnflushedBytes = max(cmp.Or(o.UnflushedBytes, memtablesDefault*o.MemtableBytes),
		memtablesMin*o.MemtableBytes)
	o.TablesMax = cmp.Or(o.TablesMax, TablesDefault)
	o.Compression = cmp.Or(o.Compression, Snappy)
	o.Compactions = cmp.Or(o.Compactions, CompactionsDefault)
	if o.Pressure == nil {
		o.Pressure = func() pace.Pressure { return pace.Idle }
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	return o
}
