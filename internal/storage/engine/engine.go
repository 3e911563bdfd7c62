// Package engine is the interface to the storage engine: an ordered, persistent map
// from byte strings to byte strings.
//
// It owns the interface and the conformance suite (enginetest) that every
// implementation passes: engine/pebble and engine/rocksdb for real use, engine/memory
// for the simulator. It knows no shards, revisions or Raft; package keyspace defines
// the keys.
//
// Keys are non-empty and ordered by bytes.Compare. The Raft log is the engine's
// write-ahead log, so visibility and durability are separate:
//
//  1. A committed batch is atomic and at once visible to every later read,
//     but a crash may lose it. What survives a crash is always a prefix of
//     the commits, whole batches only.
//  2. Flush makes everything committed so far survive any crash. DurableGet reads what
//     would survive one now.
package engine

import (
	"bytes"
	"errors"
	"io"

	"github.com/miruvor/miruvor/internal/kv"
)

// ErrNotFound is returned by Get for a key that does not exist.
var ErrNotFound = errors.New("engine: key not found")

// ApartBytes is the threshold of key-value separation: Pebble stores values this long in
// blob files, where each takes its own read. Shorter values are stored inline and read
// sequentially.
const ApartBytes = 1 << 10

// CheckSeekPrefix refuses arguments that break the rule of
// Reader.SeekPrefix; implementations call it.
func CheckSeekPrefix(prefix, seek []byte) error {
	if !bytes.HasPrefix(seek, prefix) {
		return kv.Invalid("seek key %x does not begin with prefix %x", seek, prefix)
	}
	return nil
}

// Reader reads one state of the engine. Engine and Snapshot are Readers.
type Reader interface {
	// Get returns the value of key, or ErrNotFound. The caller owns the
	// returned slice.
	Get(key []byte) ([]byte, error)

	// SeekPrefix returns the first pair whose key is at or after seek and begins with
	// prefix, or ErrNotFound. It is the hot path of a point read: seek is a version key
	// and prefix is the same key without its revision, for which engines keep a Bloom
	// filter. A seek that does not begin with prefix is refused with kv.ErrInvalid. The
	// caller owns the returned slices.
	SeekPrefix(prefix, seek []byte) (key, value []byte, err error)

	// NewIter returns an iterator over the keys in [lower, upper), frozen at
	// the state of this moment. A nil bound means no bound. The bounds
	// must not be changed while the iterator is open.
	NewIter(lower, upper []byte) (Iterator, error)
}

// Iterator walks keys in byte order. It is used by one goroutine at a time. First, Last,
// SeekGE, SeekLT, Next, NextUserKey and Prev report whether they landed on a key; after
// false, Error tells whether that was the end or a failure. A new iterator must first be
// positioned by one of the first four. Past the last key Prev leads back to it, and
// before the first key Next does.
//
// Errors are sticky: all later moves return false, and Error keeps returning it.
type Iterator interface {
	io.Closer
	First() bool
	Last() bool
	// SeekGE moves to the first key >= key within the bounds.
	SeekGE(key []byte) bool
	// SeekLT moves to the last key < key within the bounds.
	SeekLT(key []byte) bool
	Next() bool
	// NextUserKey is SeekGE(past) from a version key, where past is the lowest key above all
	// versions of the same user key. Its cost does not depend on the number of
	// versions; if there are few, it is as cheap as Next.
	NextUserKey(past []byte) bool
	Prev() bool
	// SetBounds makes it a new iterator over [lower, upper), often at a lower cost. Both bounds
	// are needed, and lower must be below upper. Later writes may be visible from then on.
	SetBounds(lower, upper []byte)
	// Key and Value are valid until the iterator moves or closes. Value is nil if it
	// can't be read. Error then returns the cause, and the next move fails.
	Key() []byte
	Value() []byte
	// ValueBytes returns the length of Value. It is cheap even if a long value would
	// need a read.
	ValueBytes() int
	Error() error
}

// Batch collects writes that are committed atomically. It copies its
// arguments and is used by one goroutine. A batch is used once: Commit or
// Close ends it, and Close after Commit is harmless.
type Batch interface {
	Set(key, value []byte) error
	// SetJoined is Set of head followed by tail. It saves the caller a copy of a long value.
	SetJoined(key, head, tail []byte) error
	Delete(key []byte) error
	// DeleteRange deletes the keys in [start, end). Both bounds are required; an empty
	// range deletes nothing.
	DeleteRange(start, end []byte) error
	// Empty reports whether the batch has no writes; Size is a rough size in bytes.
	Empty() bool
	Size() int
	// Commit applies the batch. It does not wait for stable storage.
	Commit() error
	Close() error
}

// Span is a range of keys [Start, End); both bounds are needed.
type Span struct {
	Start, End []byte
}

// Ingest replaces the contents of some spans with other pairs, any number of them, in
// one atomic and durable step. Add pairs in strictly ascending key order, all in the
// spans; others are refused with kv.ErrInvalid. Nothing is visible before Commit. Abort
// releases the pairs; after Commit it does nothing. One goroutine uses it.
type Ingest interface {
	Add(key, value []byte) error
	// Finish may be called after the last pair. It writes what is left, so that Commit is short.
	// After an error only Abort may follow.
	Finish() error
	// Commit returns once the replacement survives a crash. It makes
	// everything committed before it durable too.
	Commit() error
	Abort() error
}

// Engine is a storage engine. All methods are safe for concurrent use.
type Engine interface {
	Reader
	// Close makes all commits durable and ends the engine. Iterators,
	// snapshots and ingests are closed before it.
	io.Closer

	NewBatch() Batch

	// NewSnapshot freezes the current state for reading. The caller closes it. The
	// engine keeps the state's data while it is open.
	NewSnapshot() Snapshot

	// NewIngest begins to replace everything in spans. Spans are sorted and do not
	// overlap. The caller must not write to the spans meanwhile.
	NewIngest(spans []Span) (Ingest, error)

	// Reclaim hints that roughly the given bytes of keys and values were deleted from
	// span. The engine then frees their space in the background, at a cost in proportion
	// to them; Reclaim itself does not block. Without it, a log-structured engine keeps
	// deleted data until something is written to the same keys.
	Reclaim(span Span, deleted int64)

	// ReclaimAll frees the space of all deleted data, however little it is. That may
	// rewrite all data, and need the space for it. It blocks, until Close at the latest.
	ReclaimAll() error

	// Flush makes all commits so far durable. It blocks.
	Flush() error

	// DurableGet is Get on the state that a crash at this moment would
	// certainly leave.
	DurableGet(key []byte) ([]byte, error)

	// DiskUsage returns the engine's size on disk, and the part that is not garbage. It
	// is cheap and does not block.
	DiskUsage() (bytes, inUse int64)

	// SpanBytes estimates the size of a span on disk, without unflushed data. It may
	// read from the disk.
	SpanBytes(span Span) (uint64, error)

	// MeasureSpan is SpanBytes, but accurate whatever is stored next to the span. It may read all
	// keys of the files at the span's borders, so workers must not call it.
	MeasureSpan(span Span) (uint64, error)

	// Lag returns the engine's backpressure signal. It is cheap and does not block.
	Lag() Lag

	// Metrics returns the engine's metrics by name. Names are in Prometheus' style with
	// their unit, without a prefix ("disk_bytes").
	Metrics() map[string]float64

	// Check reads everything and verifies checksums and structure.
	Check() error
}

// Lag is how far the flushes and compactions of an engine are behind the writes.
type Lag int32

const (
	// KeepsUp means no significant backlog.
	KeepsUp Lag = iota
	// Strained means a growing backlog. Background writes should slow down.
	Strained
	// Behind means that a write stall is near.
	Behind
)

// Snapshot is a frozen Reader.
type Snapshot interface {
	Reader
	io.Closer
}
