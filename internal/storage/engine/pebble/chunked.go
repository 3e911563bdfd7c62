package pebble

import (
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/directio"
)

// chunkBytes is the size of the writes to tables and blob files. Pebble writes a block at
// a time, for which the kernel needs far more time a byte.
const chunkBytes = 256 << 10

var chunks = sync.Pool{New: func() any { return (*[chunkBytes]byte)(directio.Buffer(chunkBytes)) }}

// chunkedFile writes a new file in whole chunks, and the rest at a sync or when it is
// closed. One goroutine uses it.
type chunkedFile struct {
	vfs.File
	chunk *[chunkBytes]byte // nil while nothing waits
	used  int
}

// Write implements vfs.File. After an error, any part of what was written may be missing.
func (f *chunkedFile) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		if f.chunk == nil {
			f.chunk = chunks.Get().(*[chunkBytes]byte)
		}
		copied := copy(f.chunk[f.used:], p[n:])
		if n, f.used = n+copied, f.used+copied; f.used == chunkBytes {
			err = f.flush()
		}
	}
	return n, err
}

func (f *chunkedFile) flush() error {
	if f.chunk == nil {
		return nil
	}
	_, err := f.File.Write(f.chunk[:f.used])
	chunks.Put(f.chunk)
	f.chunk, f.used = nil, 0
	return err
}

// Sync implements vfs.File.
func (f *chunkedFile) Sync() error { return f.afterFlush(f.File.Sync) }

// SyncData implements vfs.File.
func (f *chunkedFile) SyncData() error { return f.afterFlush(f.File.SyncData) }

// SyncTo implements vfs.File. It never syncs all: a part of a chunk may wait.
func (f *chunkedFile) SyncTo(length int64) (fullSync bool, err error) {
	_, err = f.File.SyncTo(length)
	return false, err
}

func (f *chunkedFile) afterFlush(sync func() error) error {
	if err := f.flush(); err != nil {
		return err
	}
	return sync()
}

// Close implements vfs.File.
func (f *chunkedFile) Close() error { return errors.Join(f.flush(), f.File.Close()) }
