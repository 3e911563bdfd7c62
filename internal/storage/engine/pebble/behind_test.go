package pebble

import (
	"bytes"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// stuckFS makes no tables until it is let go.
type stuckFS struct {
	vfs.FS
	letGo chan struct{}
	once  sync.Once
}

func (f *stuckFS) release() { f.once.Do(func() { close(f.letGo) }) }

func (f *stuckFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		<-f.letGo
	}
	return f.FS.Create(name, c)
}

// stuckCompactions is a stuckFS that lets flushes pass.
type stuckCompactions struct{ *stuckFS }

func (f stuckCompactions) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if c == "pebble-compaction" {
		return f.stuckFS.Create(name, c)
	}
	return f.FS.Create(name, c)
}

// An engine with overdue compactions is strained well before it is behind.
func TestStrained(t *testing.T) {
	fs := stuckCompactions{&stuckFS{FS: vfs.NewMem(), letGo: make(chan struct{})}}
	e := mustOpen(t, Options{FS: fs})
	defer func() { noError(t, e.Close()) }()
	defer fs.release()
	flushes := map[engine.Lag]int{}
	for i := 0; i < l0Stop && e.Lag() != engine.Behind; i++ {
		flushes[e.Lag()]++
		fill(t, e, 1, 32, []byte("v"))
		noError(t, e.Flush())
	}
	if flushes[engine.KeepsUp] < l0Strained || flushes[engine.Strained] != l0Behind-l0Strained {
		t.Errorf("flushes by lag: %v", flushes)
	}
}

// TestBehind: an engine with overdue flushes reports that it is behind before writes
// have to wait, and stops reporting it after the flushes.
func TestBehind(t *testing.T) {
	fs := &stuckFS{FS: vfs.NewMem(), letGo: make(chan struct{})}
	e := mustOpen(t, Options{FS: fs, MemtableBytes: 256 << 10})
	defer func() { noError(t, e.Close()) }()
	defer fs.release()
	if e.Lag() != engine.KeepsUp {
		t.Error("a new engine is behind")
	}
	const batch = 32 << 10
	written := 0
	for ; e.Lag() != engine.Behind; written += batch {
		if uint64(written) > stallFactor*e.behindBytes {
			t.Fatal("it is never behind")
		}
		fill(t, e, 1, 32, bytes.Repeat([]byte{'v'}, batch/32))
	}
	if written < 256<<10 {
		t.Errorf("it is behind with %d bytes", written)
	}
	if n := e.Metrics()["write_stalls_total"]; n > 0 {
		t.Errorf("writes had waited %g times by then", n)
	}
	fs.release()
	for deadline := time.Now().Add(time.Minute); e.Lag() == engine.Behind; {
		if time.Now().After(deadline) {
			t.Fatal("it stays behind")
		}
		noError(t, e.Flush())
	}
}
