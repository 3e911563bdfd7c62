package pebble

import (
	"errors"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// TestIngestOfManyTables ends a table after a few pairs, so that each span has many,
// with adjacent range deletions.
func TestIngestOfManyTables(t *testing.T) {
	e := ingestEngine(t, vfs.NewMem(), nil)
	defer e.Close()
	e.tableBytes = 20 << 10
	noError(t, largeIngest(e))
	if got := state(t, e); got != stateAfter {
		t.Errorf("after the ingest: %s", got)
	}
	noError(t, e.Check())
	if n := e.Metrics()["ingested_tables_total"]; n < 20 {
		t.Errorf("only %v tables", n)
	}
}

// TestIngestWritesBackEarly: if a table reached the disk only at its end, syncs of the log
// would wait for all of it.
func TestIngestWritesBackEarly(t *testing.T) {
	var writeBacks atomic.Int64
	// Only files of the operating system are written back in parts.
	files := errorfs.Wrap(vfs.Default, hook(func(op errorfs.Op) error {
		ours := filepath.Base(filepath.Dir(op.Path)) == engine.IngestDir
		if op.Kind == errorfs.OpFileSyncTo && ours {
			writeBacks.Add(1)
		}
		return nil
	}))
	e, err := Open(t.TempDir(), Options{FS: files, Compression: engine.Uncompressed})
	noError(t, err)
	defer e.Close()
	in, err := e.NewIngest([]engine.Span{{Start: []byte{2}, End: []byte{3}}})
	noError(t, err)
	value := make([]byte, syncBytes/16)
	for i := range 8 * 16 {
		noError(t, in.Add([]byte{2, byte(i)}, value))
	}
	if n := writeBacks.Load(); n < 4 {
		t.Errorf("%d write-backs while %d bytes were added", n, 8*syncBytes)
	}
	noError(t, in.Commit())
}

// TestIngestFinishFails: the disk fails while Finish ends one table and writes another.
func TestIngestFinishFails(t *testing.T) {
	for name, kind := range map[string]errorfs.OpKind{
		"write": errorfs.OpFileWrite, "sync": errorfs.OpFileSyncData, "create": errorfs.OpCreate,
	} {
		var fails atomic.Bool
		disk := vfs.NewMem()
		e := ingestEngine(t, disk, func(op errorfs.Op) error {
			ours := filepath.Base(filepath.Dir(op.Path)) == engine.IngestDir
			if ours && fails.Load() && op.Kind == kind {
				return errorfs.ErrInjected
			}
			return nil
		})
		in, err := e.NewIngest([]engine.Span{
			{Start: []byte{2}, End: []byte{3}}, {Start: []byte{4}, End: []byte{5}},
		})
		noError(t, err)
		noError(t, in.Add([]byte{2, 'a'}, make([]byte, ingestBatchBytes)))
		fails.Store(true)
		if err := in.Finish(); !errors.Is(err, errorfs.ErrInjected) {
			t.Errorf("%s: Finish returns %v", name, err)
		}
		noError(t, in.Abort())
		fails.Store(false)
		files, err := disk.List(disk.PathJoin(testDir, engine.IngestDir))
		noError(t, err)
		if got := state(t, e); got != stateBefore || len(files) > 0 {
			t.Errorf("%s: it leaves %s and the files %s", name, got, files)
		}
		noError(t, largeIngest(e))
		noError(t, e.Close())
	}
}

// What a crash has left of an ingest may fill the disk, so it goes before anything is written.
func TestUningestedTablesGoFirst(t *testing.T) {
	mem := vfs.NewMem()
	e, err := Open("db", Options{FS: mem})
	noError(t, err)
	noError(t, e.Close())
	left := mem.PathJoin("db", engine.IngestDir, "1.sst")
	f, err := mem.Create(left, vfs.WriteCategoryUnspecified)
	noError(t, err)
	noError(t, f.Close())
	full := errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if _, err := mem.Stat(left); err == nil && op.Kind == errorfs.OpFileWrite {
			return syscall.ENOSPC
		}
		return nil
	}))
	e, err = Open("db", Options{FS: full})
	noError(t, err)
	noError(t, e.Close())
}
