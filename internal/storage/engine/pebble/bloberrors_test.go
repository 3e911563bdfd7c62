package pebble

import (
	"errors"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// flushLong commits a long value and flushes it.
func flushLong(t *testing.T, e *Engine, i int) error {
	b := e.NewBatch()
	noError(t, b.Set(benchKey(i, 1), make([]byte, engine.ApartBytes)))
	noError(t, b.Commit())
	return e.Flush()
}

// A short blob file is written and synced only at its end.
func TestFailedBlobFileFailsTheFlush(t *testing.T) {
	for _, ops := range []faultfs.Ops{faultfs.Write, faultfs.Sync} {
		disk := vfs.NewMem()
		faulty := faultfs.New(disk, 1)
		e := mustOpen(t, Options{FS: faulty})
		noError(t, flushLong(t, e, 1))
		faulty.Inject(faultfs.Fault{Ops: ops, Files: blobSuffix, Errno: syscall.EIO})
		if err := flushLong(t, e, 2); !errors.Is(err, syscall.EIO) {
			t.Errorf("the flush returns %v", err)
		}
		_ = e.Close()
		e = mustOpen(t, Options{FS: disk})
		_, first := e.Get(benchKey(1, 1))
		if _, second := e.Get(benchKey(2, 1)); first != nil || second != engine.ErrNotFound {
			t.Errorf("after a restart the first value reads %v, the second %v", first, second)
		}
		noError(t, e.Close())
	}
}

func TestCompactionWaitsForRoomForBlobFiles(t *testing.T) {
	faulty := faultfs.New(vfs.NewMem(), 1)
	e := mustOpen(t, Options{FS: faulty})
	defer func() { noError(t, e.Close()) }()
	e.scheduler.on.Store(false) // or Pebble may compact before that is to fail
	for range 2 {
		noError(t, flushLong(t, e, 1))
	}
	e.reclaimer.movesValues.Store(true)
	full := faulty.Inject(faultfs.Fault{
		Ops: faultfs.Write, Files: blobSuffix, Errno: syscall.ENOSPC, Times: 1,
	})
	e.scheduler.start()
	compact := func() error { return e.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false) }
	// The fault hits this compaction, or one that Pebble has begun by itself.
	if err := compact(); err != nil && !errors.Is(err, syscall.ENOSPC) || full.Hits() != 1 {
		t.Errorf("the compaction returns %v, after %d faults", err, full.Hits())
	}
	noError(t, compact())
	_, err := e.Get(benchKey(1, 1))
	noError(t, errors.Join(err, e.events.broken.reason()))
}
