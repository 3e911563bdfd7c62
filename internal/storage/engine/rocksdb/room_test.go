//go:build rocksdb

package rocksdb

import (
	"errors"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// onLine calls itself with each line of a log.
type onLine func(string)

func (f onLine) Write(line []byte) (int, error) {
	f(string(line))
	return len(line), nil
}

// TestCompactionGivesUpItsSpace: on a full disk only flushes use WaitingFS. A compaction fails,
// and RocksDB repeats it once there is room.
func TestCompactionGivesUpItsSpace(t *testing.T) {
	roomy := vfs.NewMem()
	disk := faultfs.New(roomy, 1)
	full := disk.Inject(faultfs.Fault{Ops: faultfs.Space, Errno: syscall.ENOSPC})
	lift := sync.OnceFunc(func() { disk.Lift(full) })
	e := mustOpen(t, engine.Options{
		FS: disk, WaitingFS: roomy, OnFailure: func(err error) { t.Error(err) },
		Logger: slog.New(slog.NewTextHandler(onLine(func(line string) {
			if strings.Contains(line, "a compaction failed") {
				lift()
			}
		}), nil)),
	})
	defer func() { _ = e.Close() }()
	for range l0Compact {
		fill(t, e, 10)
		if err := e.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	for end := time.After(time.Minute); ; {
		tables, err := e.liveTables()
		if err != nil {
			t.Fatal(err)
		}
		if len(tables) < l0Compact {
			break
		}
		select {
		case <-end:
			t.Fatal("the compaction is not repeated")
		case <-time.After(10 * time.Millisecond):
		}
	}
	if full.Hits() == 0 {
		t.Error("the compaction has used the files that wait for space")
	}
	fill(t, e, 10)
	if err := errors.Join(e.Flush(), e.ReclaimAll()); err != nil {
		t.Errorf("with room again: %v", err)
	}
}

// TestLargeCommitPausesNobody: writers that paused would never cause its flush.
func TestLargeCommitPausesNobody(t *testing.T) {
	e := mustOpen(t, engine.Options{FS: vfs.NewMem(), MemtableBytes: 64 << 10})
	defer func() { _ = e.Close() }()
	b := e.NewBatch()
	if err := errors.Join(b.Set(key(0), make([]byte, e.UnflushedBytes)), b.Commit()); err != nil {
		t.Fatal(err)
	}
	if e.Lag() == engine.Behind {
		t.Error("the engine is behind, with no flush under way")
	}
}
