package node

import (
	"context"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// waitingFS repeats the writes that fail on a full disk. Another program can take the last byte
// between two measurements, and neither the log nor the engine survives a failed write. It never
// repeats a sync: after one has failed, the state of the file is unknown.
type waitingFS struct {
	vfs.FS
	waits *roomWaits
}

// roomWaits makes writes wait for space.
type roomWaits struct {
	// pause waits a moment, and returns false if the node stops. It is nil while a new directory
	// opens: a full disk is refused as its place.
	pause atomic.Pointer[func() bool]
	// waiting counts the writes that wait.
	waiting atomic.Int32
}

// repeat calls write until it no longer fails for lack of space, or the node stops.
func (w *roomWaits) repeat(write func() error) error {
	err := write()
	if !lacksRoom(err) || w.pause.Load() == nil {
		return err
	}
	w.waiting.Add(1)
	defer w.waiting.Add(-1)
	for lacksRoom(err) && (*w.pause.Load())() {
		err = write()
	}
	return err
}

// waitForRoomAtStart makes the writes of a node that opens wait for space, until ctx ends.
func (r *resources) waitForRoomAtStart(ctx context.Context) {
	tell := sync.OnceFunc(func() {
		r.log.Error("the disk is full, so the start waits: free space or inodes (df -i), or "+
			"enlarge the disk. The node then goes on by itself", "dir", r.dir.Path)
	})
	r.roomWaits.pause.Store(new(func() bool {
		tell()
		return sleep(ctx, spacePause) && r.stopping.Err() == nil
	}))
}

func lacksRoom(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// Create implements vfs.FS.
func (fs waitingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	return fs.open(func() (vfs.File, error) { return fs.FS.Create(name, category) })
}

// OpenReadWrite implements vfs.FS.
func (fs waitingFS) OpenReadWrite(
	name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption,
) (vfs.File, error) {
	return fs.open(func() (vfs.File, error) { return fs.FS.OpenReadWrite(name, category, opts...) })
}

func (fs waitingFS) open(open func() (vfs.File, error)) (vfs.File, error) {
	file := &waitingFile{waits: fs.waits}
	err := fs.waits.repeat(func() (err error) {
		file.File, err = open()
		return err
	})
	if err != nil {
		return nil, err
	}
	return file, nil
}

// Rename implements vfs.FS.
func (fs waitingFS) Rename(from, to string) error {
	return fs.waits.repeat(func() error { return fs.FS.Rename(from, to) })
}

// MkdirAll implements vfs.FS.
func (fs waitingFS) MkdirAll(dir string, perm os.FileMode) error {
	return fs.waits.repeat(func() error { return fs.FS.MkdirAll(dir, perm) })
}

// Unwrap implements vfs.FS.
func (fs waitingFS) Unwrap() vfs.FS { return fs.FS }

type waitingFile struct {
	vfs.File
	waits *roomWaits
}

// Write implements vfs.File.
func (f *waitingFile) Write(p []byte) (written int, err error) {
	err = f.waits.repeat(func() error {
		n, err := f.File.Write(p[written:])
		written += n
		return err
	})
	return written, err
}

// WriteAt implements vfs.File.
func (f *waitingFile) WriteAt(p []byte, offset int64) (written int, err error) {
	err = f.waits.repeat(func() (err error) {
		written, err = f.File.WriteAt(p, offset)
		return err
	})
	return written, err
}
