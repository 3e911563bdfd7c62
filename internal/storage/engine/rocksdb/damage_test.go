//go:build rocksdb

package rocksdb

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/enginetest"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

var files = enginetest.Files{
	Open: func(dir string, opts engine.Options) (engine.Engine, error) {
		e, err := Open(dir, opts)
		if err != nil {
			return nil, err
		}
		return e, nil
	},
	Spare: func(name string) bool {
		return name == "LOCK" || name == "IDENTITY" || name == noteName ||
			strings.HasPrefix(name, "OPTIONS") || strings.HasSuffix(name, ".log") // empty
	},
}

func TestDamage(t *testing.T) { enginetest.RunDamage(t, files, 40) }

func TestReadErrors(t *testing.T) { enginetest.RunReadErrors(t, files, 23) }

func TestFailedSync(t *testing.T) { enginetest.RunFailedSync(t, files) }

func TestOptions(t *testing.T) { enginetest.RunOptions(t, files) }

func mustOpen(t *testing.T, opts engine.Options) *Engine {
	t.Helper()
	e, err := Open(testDir, opts)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// fill commits n pairs of a kilobyte that does not compress.
func fill(t *testing.T, e *Engine, n int) {
	t.Helper()
	value := make([]byte, 1000)
	x := uint32(1)
	for i := range n {
		for j := range value {
			x = x*1664525 + 1013904223
			value[j] = byte(x >> 24)
		}
		b := e.NewBatch()
		if err := errors.Join(b.Set(key(i), value), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
}

func key(i int) []byte {
	return []byte{versionSpace, byte(i >> 8), byte(i), 7, 0, 1, 1, 2, 3, 4, 5, 6, 7, 8}
}

// TestFailures: after a failed flush, for whatever reason, OnFailure is called, and the
// engine can still be closed.
func TestFailures(t *testing.T) {
	for _, errno := range []syscall.Errno{syscall.EIO, syscall.ENOSPC} {
		for _, fault := range []faultfs.Fault{
			{Ops: faultfs.Create | faultfs.Write, Files: ".sst", Errno: errno},
			{Ops: faultfs.Sync, Files: ".sst", Errno: errno},
			{Ops: faultfs.Sync, Files: "MANIFEST", Errno: errno},
		} {
			t.Run(errno.Error()+" "+fault.Files, func(t *testing.T) {
				disk := faultfs.New(vfs.NewMem(), 1)
				told := make(chan error, 10)
				e := mustOpen(t, engine.Options{
					FS: disk, OnFailure: func(err error) { told <- err },
				})
				fill(t, e, 100)
				disk.Inject(fault)
				if err := e.Flush(); err == nil {
					t.Error("the flush ended well")
				}
				select {
				case err := <-told:
					if !strings.Contains(err.Error(), errno.Error()) {
						t.Errorf("the owner was told %v", err)
					}
				case <-time.After(time.Minute):
					t.Error("the owner was told nothing")
				}
				if err := e.Close(); err == nil {
					t.Error("the close ended well")
				}
				if len(told) > 0 {
					t.Errorf("the owner was also told %v", <-told)
				}
			})
		}
	}
}

// TestReadOfDamage: OnFailure is called when a read meets damage.
func TestReadOfDamage(t *testing.T) {
	disk := faultfs.New(vfs.NewMem(), 1)
	told := make(chan error, 10)
	e := mustOpen(t, engine.Options{
		FS: disk, CacheBytes: 1 << 10, OnFailure: func(err error) { told <- err },
	})
	defer func() { _ = e.Close() }()
	fill(t, e, 100)
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	disk.Inject(faultfs.Fault{Ops: faultfs.Read, Files: ".sst", Flip: 1})
	_, err := e.Get(key(50))
	damages := engine.Damages(err)
	if !errors.Is(err, kv.ErrCorrupt) || len(damages) != 1 ||
		!strings.HasSuffix(damages[0].File, ".sst") {
		t.Errorf("the error is %v, with %+v", err, damages)
	}
	if err := <-told; !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("the owner was told %v", err)
	}
}

// TestReclaim deletes almost everything and has the space back, without waiting for more to
// be written.
func TestReclaim(t *testing.T) {
	e := mustOpen(t, engine.Options{FS: vfs.NewMem(), MemtableBytes: 1 << 20})
	defer func() { _ = e.Close() }()
	const keys = 8000
	fill(t, e, keys)
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	before, _ := e.DiskUsage()
	if before < keys*1000 {
		t.Errorf("%d bytes are used, %d were written", before, keys*1000)
	}
	b := e.NewBatch()
	for i := range keys {
		if i%100 == 0 {
			continue
		}
		if err := b.Delete(key(i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	all := engine.Span{Start: []byte{versionSpace}, End: []byte{versionSpace + 1}}
	e.Reclaim(all, before)
	for deadline := time.Now().Add(time.Minute); ; {
		after, _ := e.DiskUsage()
		if after < before/20 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d bytes of %d are left", after, before)
		}
		_ = e.Check() // takes a while
	}
}

// TestReadOnly reads a directory and changes nothing in it.
func TestReadOnly(t *testing.T) {
	disk := vfs.NewMem()
	e := mustOpen(t, engine.Options{FS: disk})
	fill(t, e, 10)
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	faults := faultfs.New(disk, 1)
	faults.Inject(faultfs.Fault{
		Ops:   faultfs.Create | faultfs.Write | faultfs.Remove | faultfs.Rename | faultfs.Sync,
		Errno: syscall.EROFS,
	})
	e = mustOpen(t, engine.Options{FS: faults, ReadOnly: true})
	if _, err := e.Get(key(9)); err != nil {
		t.Error(err)
	}
	if err := errors.Join(e.Check(), e.Close()); err != nil {
		t.Error(err)
	}
	if _, err := Open("nowhere", engine.Options{FS: faults, ReadOnly: true}); err == nil {
		t.Error("a directory that is not there was opened for reading")
	}
}
