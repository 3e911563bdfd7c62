//go:build rocksdb

package rocksdb

import (
	"errors"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// TestOpenThatFailsLetsGo: RocksDB is closed again if its manifest can't be noted. Its threads
// would ask for files of an engine that there is not, and another one could not be opened.
func TestOpenThatFailsLetsGo(t *testing.T) {
	disk := faultfs.New(vfs.NewMem(), 1)
	options := engine.Options{FS: disk, CacheBytes: 4 << 20, MemtableBytes: 1 << 20}
	full := disk.Inject(faultfs.Fault{Ops: faultfs.Space, Files: noteName, Errno: syscall.ENOSPC})
	if e, err := Open(testDir, options); err == nil {
		_ = e.Close()
		t.Fatal("it opened without a note of its manifest")
	}
	disk.Lift(full)
	e, err := Open(testDir, options)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Close(); err != nil {
		t.Error(err)
	}
}

// TestEnginesDoNotWaitForEachOther: RocksDB's threads belong to the process, which may have
// several nodes. One engine flushes while the disk of another hangs.
func TestEnginesDoNotWaitForEachOther(t *testing.T) {
	hangs, resume := make(chan struct{}), make(chan struct{})
	tell := sync.OnceFunc(func() { close(hangs) })
	slow := mustOpen(t, engine.Options{
		FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if strings.HasSuffix(op.Path, ".sst") {
				tell()
				<-resume
			}
			return nil
		})),
	})
	other := mustOpen(t, engine.Options{FS: vfs.NewMem()})
	fill(t, slow, 1)
	fill(t, other, 1)
	closed := make(chan error, 2)
	go func() { closed <- slow.Close() }()
	<-hangs
	go func() { closed <- other.Close() }()
	select {
	case err := <-closed:
		closed <- err
	case <-time.After(time.Minute):
		t.Error("an engine waits for the disk of another")
	}
	close(resume)
	if err := errors.Join(<-closed, <-closed); err != nil {
		t.Error(err)
	}
}
