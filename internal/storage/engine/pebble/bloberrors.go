package pebble

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// blobErrors keeps the errors of writing blob files from Pebble 2.1, which panics if the last
// write or the sync of one fails. A blob file is written together with a table, which Pebble
// syncs after it. That sync returns the error instead, and Pebble removes both files.
//
// That table is unknown. So all fail that are being written for the same kind of
// work: flushes, or compactions.
type blobErrors struct {
	flushes, compactions atomic.Pointer[error]
}

// wrap is for a new table or blob file, in the category that Pebble gave it.
func (b *blobErrors) wrap(f vfs.File, isBlob bool, category vfs.DiskWriteCategory) vfs.File {
	last := &b.flushes
	if category == compactions {
		last = &b.compactions
	}
	if isBlob {
		return &quietFile{File: f, last: last}
	}
	return &tellingFile{File: f, last: last, before: last.Load()}
}

// quietFile stores its first error in last, and then does nothing but close.
type quietFile struct {
	vfs.File
	last   *atomic.Pointer[error]
	failed bool
}

func (f *quietFile) try(do func() error) error {
	if f.failed {
		return nil
	}
	if err := do(); err != nil {
		f.failed = true
		f.last.Store(&err)
	}
	return nil
}

// Write implements vfs.File.
func (f *quietFile) Write(p []byte) (int, error) {
	return len(p), f.try(func() error {
		_, err := f.File.Write(p)
		return err
	})
}

// Sync implements vfs.File.
func (f *quietFile) Sync() error { return f.try(f.File.Sync) }

// SyncData implements vfs.File.
func (f *quietFile) SyncData() error { return f.try(f.File.SyncData) }

// SyncTo implements vfs.File. It never syncs all.
func (f *quietFile) SyncTo(length int64) (fullSync bool, err error) {
	return false, f.try(func() error {
		_, err := f.File.SyncTo(length)
		return err
	})
}

// Close implements vfs.File.
func (f *quietFile) Close() error {
	err := f.File.Close()
	return f.try(func() error { return err })
}

// tellingFile fails its syncs once last has changed.
type tellingFile struct {
	vfs.File
	last   *atomic.Pointer[error]
	before *error
}

func (f *tellingFile) unlessFailed(sync func() error) error {
	if err := f.last.Load(); err != f.before {
		return *err
	}
	return sync()
}

// Sync implements vfs.File.
func (f *tellingFile) Sync() error { return f.unlessFailed(f.File.Sync) }

// SyncData implements vfs.File.
func (f *tellingFile) SyncData() error { return f.unlessFailed(f.File.SyncData) }
