package pebble

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// lines is a log that is read while it is written.
type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func (l *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// TestFlushThatFails: whatever makes a flush fail, its caller gets an error, the engine
// can be closed, and neither retries nor log messages repeat without end.
func TestFlushThatFails(t *testing.T) {
	for _, fault := range []faultfs.Fault{
		{Ops: faultfs.Space, Errno: syscall.ENOSPC},
		{Ops: faultfs.Space, Errno: syscall.EDQUOT},
		{Ops: faultfs.Write, Errno: syscall.EIO},
		{Ops: faultfs.All &^ (faultfs.Open | faultfs.Read), Errno: syscall.EROFS},
		{Ops: faultfs.Create, Errno: syscall.ENOENT}, // the directory was removed
	} {
		t.Run(fault.Errno.Error(), func(t *testing.T) { testFailure(t, fault) })
	}
}

// TestSyncOfNamesThatFails: Pebble would panic then, and after Fatalf it never releases
// its locks. Waiting callers get an error all the same.
func TestSyncOfNamesThatFails(t *testing.T) {
	var failing atomic.Bool
	e := mustOpen(t, Options{FS: errorfs.Wrap(vfs.NewMem(), hook(func(op errorfs.Op) error {
		if failing.Load() && op.Kind == errorfs.OpFileSync && op.Path == testDir {
			return syscall.EIO
		}
		return nil
	}))})
	fill(t, e, 2, 100, []byte("v"))
	failing.Store(true)
	if err := e.Flush(); !errors.Is(err, syscall.EIO) {
		t.Errorf("flush: %v", err)
	}
	if err := e.Close(); !errors.Is(err, syscall.EIO) {
		t.Errorf("close: %v", err)
	}
}

// testFailure has flushes fail for a minute.
func testFailure(t *testing.T, fault faultfs.Fault) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var log lines
		var told []error
		disk := faultfs.New(vfs.NewMem(), 1)
		e := mustOpen(t, Options{
			FS: disk, Logger: log.logger(), OnFailure: func(err error) { told = append(told, err) },
		})
		fill(t, e, 2, 100, []byte("v"))
		handle := disk.Inject(fault)
		for range 2 {
			if err := e.Flush(); !errors.Is(err, fault.Errno) {
				t.Errorf("flush: %v", err)
			}
		}
		time.Sleep(time.Minute)
		begun := time.Now()
		if err := e.Close(); !errors.Is(err, fault.Errno) {
			t.Errorf("close: %v", err)
		}
		if took := time.Since(begun); took > time.Second {
			t.Errorf("close took %v", took)
		}
		if len(told) != 1 || !errors.Is(told[0], fault.Errno) {
			t.Errorf("the owner was told %v", told)
		}
		if n := strings.Count(log.String(), "\n"); n > 3 || handle.Hits() > 50 {
			t.Errorf("%d operations failed, %d lines were logged:\n%s", handle.Hits(), n, &log)
		}
	})
}

// TestCompactionsWaitForRoom fails all compactions for lack of space. They are tried again,
// but not at full speed, and flushes do not wait for them. Once there is room they succeed.
func TestCompactionsWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lines
		var told error
		full := &fullForCompactions{FS: vfs.NewMem()}
		full.is.Store(true)
		e := mustOpen(t, Options{
			FS: full, Logger: log.logger(), OnFailure: func(err error) { told = err },
		})
		begun := time.Now()
		for range 10 {
			fill(t, e, 2, 100, []byte("v"))
			noError(t, e.Flush())
		}
		if took := time.Since(begun); took > 0 {
			t.Errorf("flushes waited for %v", took)
		}
		time.Sleep(10 * time.Minute)
		if n := full.tries.Load(); n < 10 || n > 200 {
			t.Errorf("compactions were tried %d times in 10 minutes", n)
		}
		if n := strings.Count(log.String(), "\n"); n < 2 || n > 12 || told != nil {
			t.Errorf("%d lines in 10 minutes, and the engine failed with %v:\n%s", n, told, &log)
		}
		full.is.Store(false)
		time.Sleep(retryPauseMax)
		synctest.Wait()
		if n := e.Metrics()["l0_tables"]; n > 2 {
			t.Errorf("%v tables are still not compacted", n)
		}
		noError(t, e.Close())
	})
}

// fullForCompactions is a disk that has no room for the tables of compactions.
type fullForCompactions struct {
	vfs.FS
	is    atomic.Bool
	tries atomic.Int64
}

// Create implements vfs.FS.
func (f *fullForCompactions) Create(
	name string, category vfs.DiskWriteCategory,
) (vfs.File, error) {
	if category == compactions && f.is.Load() {
		f.tries.Add(1)
		return nil, syscall.ENOSPC
	}
	return f.FS.Create(name, category)
}
