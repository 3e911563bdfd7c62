// Package directio is a vfs.FS whose writes can bypass the page cache (O_DIRECT).
//
// The kernel copies a buffered write into the page cache. For bytes that are synced at
// once and seldom read, that is wasted: it was half of the CPU time of a 16 KiB put
// (docs/decisions/0035).
//
// A write is direct if both conditions hold. Otherwise it is buffered, with the same result:
//
//  1. The file was created or opened in Category, on Linux, in a file system that can
//     do it.
//  2. Its offset, its length and its address in memory are multiples of BlockBytes.
//
// A direct write waits for the device, but is not durable before a sync.
package directio

import (
	"errors"
	"io"
	"os"
	"syscall"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// Category asks FS for direct writes to a file.
	Category vfs.DiskWriteCategory = "direct"
	// BlockBytes is the unit of direct writes.
	BlockBytes = 4 << 10
)

// FS is vfs.Default with direct writes.
var FS vfs.FS = fileSystem{vfs.Default}

// Buffer returns n bytes aligned to BlockBytes.
func Buffer(n int) []byte {
	b := make([]byte, n+BlockBytes)
	skip := (BlockBytes - address(b)%BlockBytes) % BlockBytes
	return b[skip:][:n:n]
}

func address(b []byte) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(b))) }

type fileSystem struct{ vfs.FS }

// Create implements vfs.FS.
func (fs fileSystem) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, category)
	return withDirect(f, name, category), err
}

// OpenReadWrite implements vfs.FS.
func (fs fileSystem) OpenReadWrite(
	name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption,
) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, category, opts...)
	return withDirect(f, name, category), err
}

// Unwrap implements vfs.FS.
func (fs fileSystem) Unwrap() vfs.FS { return fs.FS }

// withDirect opens f, which may be nil, once more for direct writes, if that is asked for
// and possible.
func withDirect(f vfs.File, name string, category vfs.DiskWriteCategory) vfs.File {
	if f == nil || category != Category || directFlag == 0 {
		return f
	}
	direct, err := os.OpenFile(name, os.O_WRONLY|directFlag, 0)
	if err != nil {
		return f
	}
	return &file{File: f, direct: direct}
}

// file has a buffered and a direct descriptor. One goroutine at a time writes to it, and
// reads it only by ReadAt.
type file struct {
	vfs.File
	direct interface {
		io.WriterAt
		io.Closer
	}
	// refused means that the file system has refused a direct write.
	refused bool
	// offset is the position of the next Write.
	offset int64
}

// Write implements vfs.File.
func (f *file) Write(p []byte) (int, error) {
	n, err := f.WriteAt(p, f.offset)
	f.offset += int64(n)
	return n, err
}

// WriteAt implements vfs.File.
func (f *file) WriteAt(p []byte, offset int64) (int, error) {
	aligned := offset%BlockBytes == 0 && len(p)%BlockBytes == 0 && address(p)%BlockBytes == 0
	if aligned && !f.refused {
		n, err := f.direct.WriteAt(p, offset)
		if !errors.Is(err, syscall.EINVAL) {
			return n, err
		}
		f.refused = true // its blocks are larger, for example
	}
	return f.File.WriteAt(p, offset)
}

// Close implements vfs.File.
func (f *file) Close() error { return errors.Join(f.direct.Close(), f.File.Close()) }
