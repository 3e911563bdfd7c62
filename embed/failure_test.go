package embed

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

func startWith(t *testing.T, dir string, o node.TestOptions) (*Server, error) {
	t.Helper()
	c, listeners, err := Config{Dir: dir}.open()
	must(t, err)
	o.PartBytes = 256 << 10 // so that the engine flushes soon
	c.Node.SetTestOptions(o)
	return start(t.Context(), c, listeners)
}

// putUntilFailed returns how many puts were acknowledged, and the server's failure.
func putUntilFailed(t *testing.T, s *Server) (acknowledged int, failure error) {
	t.Helper()
	for put(t, s, strconv.Itoa(acknowledged)) == nil {
		acknowledged++
	}
	failure = <-s.Err()
	if failure == nil || s.Close() != failure || s.Ready(t.Context()) != failure {
		t.Fatalf("Err: %v; Close: %v; Ready: %v", failure, s.Close(), s.Ready(t.Context()))
	}
	return acknowledged, failure
}

func TestDiskFailuresComeByErr(t *testing.T) {
	for name, fault := range map[string]faultfs.Fault{
		"log sync":    {Ops: faultfs.Sync, Files: "/log/", Errno: syscall.EIO},
		"table sync":  {Ops: faultfs.Sync, Files: ".sst", Errno: syscall.EIO},
		"table write": {Ops: faultfs.Write, Files: ".sst", Errno: syscall.EROFS},
		"manifest":    {Ops: faultfs.Sync, Files: "MANIFEST", Errno: syscall.EIO},
	} {
		t.Run(name, func(t *testing.T) {
			staysBlocked := name == "manifest" // see the description of the package
			if !staysBlocked {
				checkLeaks(t)
			}
			dir, disk := t.TempDir(), faultfs.New(vfs.Default, 1)
			s, err := startWith(t, dir, node.TestOptions{Files: disk})
			must(t, err)
			must(t, s.Ready(t.Context()))
			disk.Inject(fault)
			acknowledged, err := putUntilFailed(t, s)
			if !errors.Is(err, fault.Errno) {
				t.Errorf("the failure is %v", err)
			}
			if !staysBlocked && count(t, startReady(t, Config{Dir: dir})) < acknowledged {
				t.Errorf("some of %d keys are lost", acknowledged)
			}
		})
	}
}

// Corruption would call for a rebuild, but a directory that can't be read may be intact.
func TestUnreadableDirectoryIsNotCorrupt(t *testing.T) {
	checkLeaks(t)
	dir := t.TempDir()
	s := startReady(t, Config{Dir: dir})
	must(t, put(t, s, "key"))
	must(t, s.Close())
	for _, fault := range []faultfs.Fault{
		{Ops: faultfs.Open, Files: "/engine", Errno: syscall.EIO},
		{Ops: faultfs.Open, Files: "/engine", Errno: syscall.EACCES},
		{Ops: faultfs.Open, Files: "/log", Errno: syscall.EIO},
		{Ops: faultfs.Read, Files: "/log/", Errno: syscall.EIO},
		{Ops: faultfs.Read, Files: "MANIFEST", Errno: syscall.EIO},
		{Ops: faultfs.Read, Files: ".sst", Errno: syscall.EIO},
		{Ops: faultfs.Read, Files: "node.json", Errno: syscall.EIO},
	} {
		disk := faultfs.New(vfs.Default, 1)
		disk.Inject(fault)
		s, err := startWith(t, dir, node.TestOptions{Files: disk})
		if err == nil {
			t.Fatalf("%+v: it has started, and closes with %v", fault, s.Close())
		}
		if errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), fault.Errno.Error()) {
			t.Errorf("%+v: %v", fault, err)
		}
	}
	if keys := count(t, startReady(t, Config{Dir: dir})); keys != 1 {
		t.Errorf("%d keys are left, want 1", keys)
	}
}

func TestRemovedDirectoryComesByErr(t *testing.T) {
	checkLeaks(t)
	dir := filepath.Join(t.TempDir(), "data")
	s := startReady(t, Config{Dir: dir})
	must(t, os.Rename(dir, dir+".gone"))
	if err := <-s.Err(); err == nil || !strings.Contains(err.Error(), "was removed") {
		t.Errorf("the failure is %v", err)
	}
}

// A worker panics if it can't read or commit a batch. Here its clock does.
func TestPanicOfAWorkerComesByErr(t *testing.T) {
	checkLeaks(t)
	var broken atomic.Bool
	began := time.Now()
	s, err := startWith(t, t.TempDir(), node.TestOptions{Clock: func() wire.Instant {
		pc, _, _, _ := runtime.Caller(1)
		if broken.Load() && strings.HasSuffix(runtime.FuncForPC(pc).Name(), "(*thread).run") {
			panic("no commit")
		}
		return wire.Instant(time.Hour + time.Since(began))
	}})
	must(t, err)
	must(t, s.Ready(t.Context()))
	broken.Store(true)
	if _, err := putUntilFailed(t, s); !strings.Contains(err.Error(), "no commit") {
		t.Errorf("the failure is %v", err)
	}
}
