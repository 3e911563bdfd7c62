//go:build rocksdb

package rocksdb

// #include "binding.h"
import "C"

import (
	"bytes"
	"sync"
	"unsafe"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// chars returns a C pointer to b, for a call that does not retain it.
func chars(b []byte) *C.char { return (*C.char)(unsafe.Pointer(unsafe.SliceData(b))) }

// scratch has buffers for keys and values, most of which are small.
var scratch = sync.Pool{New: func() any { return new([4 << 10]byte) }}

// read returns the bytes that fill copies into a buffer. fill returns their full size,
// and is called again with a larger buffer if they did not fit.
func read(fill func(buf []byte) (int, error)) ([]byte, error) {
	small := scratch.Get().(*[4 << 10]byte)
	defer scratch.Put(small)
	size, err := fill(small[:])
	if err != nil {
		return nil, err
	}
	if size <= len(small) {
		return append(make([]byte, 0, size), small[:size]...), nil
	}
	for {
		large := make([]byte, size)
		if size, err = fill(large); err != nil {
			return nil, err
		}
		if size <= len(large) {
			return large[:size:size], nil
		}
	}
}

// view is a state of the engine: a snapshot, or the newest state.
type view struct {
	*Engine
	snapshot unsafe.Pointer
	durable  bool
}

func (v view) get(key []byte) ([]byte, error) {
	if err := v.enter(); err != nil {
		return nil, err
	}
	defer v.leave()
	return read(func(buf []byte) (int, error) {
		r := C.rocks_get(v.db, v.snapshot, flag(v.durable), chars(key), C.size_t(len(key)),
			chars(buf), C.size_t(len(buf)))
		return int(r.size), v.wrapKey(r, "get", key)
	})
}

func (v view) seekPrefix(prefix, seek []byte) (key, value []byte, err error) {
	if err := engine.CheckSeekPrefix(prefix, seek); err != nil {
		return nil, nil, err
	}
	if err := v.enter(); err != nil {
		return nil, nil, err
	}
	defer v.leave()
	filtered := isVersionPrefix(prefix) && len(seek) == len(prefix)+revisionBytes
	keyBytes := 0
	pair, err := read(func(buf []byte) (int, error) {
		r := C.rocks_seek(v.db, v.snapshot, chars(seek), C.size_t(len(seek)),
			C.size_t(len(prefix)), flag(filtered), chars(buf), C.size_t(len(buf)))
		keyBytes = int(r.count)
		return int(r.size), v.wrapKey(r, "seek", seek)
	})
	if err != nil {
		return nil, nil, err
	}
	return pair[:keyBytes:keyBytes], pair[keyBytes:], nil
}

// Package keyspace lays version keys out as
//
//	versionSpace, escaped user key, terminator, revision (8 bytes)
//
// RocksDB's filters have one entry for all versions of a user key (VersionPrefix in
// engine.cc).
const (
	versionSpace  = 0x04
	revisionBytes = 8
)

var terminator = []byte{0x00, 0x01}

// isVersionPrefix reports whether key is a version key without its revision.
func isVersionPrefix(key []byte) bool {
	return len(key) > len(terminator) && key[0] == versionSpace && bytes.HasSuffix(key, terminator)
}

// Get implements engine.Reader.
func (e *Engine) Get(key []byte) ([]byte, error) { return view{Engine: e}.get(key) }

// DurableGet implements engine.Engine: it reads tables alone.
func (e *Engine) DurableGet(key []byte) ([]byte, error) {
	return view{Engine: e, durable: true}.get(key)
}

// SeekPrefix implements engine.Reader.
func (e *Engine) SeekPrefix(prefix, seek []byte) (key, value []byte, err error) {
	return view{Engine: e}.seekPrefix(prefix, seek)
}

// NewIter implements engine.Reader.
func (e *Engine) NewIter(lower, upper []byte) (engine.Iterator, error) {
	return view{Engine: e}.newIter(lower, upper)
}

// NewSnapshot implements engine.Engine.
func (e *Engine) NewSnapshot() engine.Snapshot {
	if e.enter() != nil {
		return snapshot{view{Engine: e}} // which reads nothing any more
	}
	defer e.leave()
	return snapshot{view{Engine: e, snapshot: C.rocks_snapshot(e.db)}}
}

// snapshot implements engine.Snapshot.
type snapshot struct{ at view }

func (s snapshot) Get(key []byte) ([]byte, error) { return s.at.get(key) }

func (s snapshot) SeekPrefix(prefix, seek []byte) (key, value []byte, err error) {
	return s.at.seekPrefix(prefix, seek)
}

func (s snapshot) NewIter(lower, upper []byte) (engine.Iterator, error) {
	return s.at.newIter(lower, upper)
}

func (s snapshot) Close() error {
	if s.at.snapshot == nil || s.at.enter() != nil {
		return nil
	}
	defer s.at.leave()
	C.rocks_release(s.at.db, s.at.snapshot)
	return nil
}
