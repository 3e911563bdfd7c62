package pebble

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/storage/fsync"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// failedSync returns a machine with 100 commits, on which a process ended after a
// failed sync of the manifest. The sync was for the first flush, or for a compaction of
// two. Neither leaves anything for the next process to compact by itself, which would
// write a new manifest.
func failedSync(t *testing.T, compact bool) *faultfs.PageCache {
	t.Helper()
	machine := faultfs.NewPageCache()
	e := mustOpen(t, Options{FS: machine})
	if !compact {
		chain(t, e, 1, 100)
		machine.FailSync(manifestPrefix)
		if err := e.Flush(); !errors.Is(err, syscall.EIO) {
			t.Fatalf("flush: %v", err)
		}
		return machine
	}
	e.scheduler.on.Store(false) // or Pebble may compact before that is to fail
	chain(t, e, 1, 50)
	noErr(t, e.Flush())
	chain(t, e, 51, 100)
	noErr(t, e.Flush())
	machine.FailSync(manifestPrefix)
	e.scheduler.start()
	go func() { _ = e.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false) }()
	<-e.events.broken.happened
	return machine
}

// TestFailedSyncOfManifest: the next process reads parts of the manifest that are not
// on the disk. It reports them as durable, and deletes the tables that became
// unnecessary. After a power loss, the older manifest must not come back, which is
// empty or needs these tables.
func TestFailedSyncOfManifest(t *testing.T) {
	for _, compact := range []bool{false, true} {
		machine := failedSync(t, compact)
		e := mustOpen(t, Options{FS: machine})
		if count, err := prefix(e); err != nil || count != 100 {
			t.Fatalf("compaction %v: the next process has %d commits, %v", compact, count, err)
		}
		noErr(t, e.Close()) // it has removed the tables then
		left, err := Open(testDir, Options{FS: machine.LosePower(nil)})
		if err != nil {
			t.Errorf("compaction %v: after a loss of power: %v", compact, err)
			continue
		}
		if count, err := prefix(left); err != nil || count != 100 {
			t.Errorf("compaction %v: %d commits after a loss of power, %v", compact, count, err)
		}
		noErr(t, errors.Join(left.Check(), left.Close()))
	}
}

// killedAfter is a file system that a process sees which is killed after so many changes.
func killedAfter(files vfs.FS, changes int64) vfs.FS {
	var left atomic.Int64
	left.Store(changes)
	return errorfs.Wrap(files, hook(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite && left.Add(-1) < 0 {
			return errors.New("killed")
		}
		return nil
	}))
}

// TestOpenIsInterrupted kills the process after a failed sync at each step, and cuts
// the power. The state that a process has opened completely stays for ever.
func TestOpenIsInterrupted(t *testing.T) {
	whole := 0
	for changes := int64(0); whole < 3; changes++ {
		rng := rand.New(rand.NewPCG(uint64(changes), 0))
		machine := failedSync(t, changes%2 == 1)
		_, err := Open(testDir, Options{FS: killedAfter(machine, changes)})
		if err == nil {
			whole++
		}
		e := mustOpen(t, Options{FS: machine.LosePower(rng)})
		count, err2 := prefix(e)
		if err2 != nil || count != 100 && (count != 0 || err == nil) {
			t.Errorf("killed after %d changes, %v: %d commits, %v", changes, err, count, err2)
		}
		noErr(t, errors.Join(e.Check(), e.Close()))
	}
}

// TestFailedSyncOfLedger: a compaction that lacked room is tried again, and so is the sync of
// the ledger before it.
func TestFailedSyncOfLedger(t *testing.T) {
	machine := faultfs.NewPageCache()
	noErr(t, machine.MkdirAll(testDir, 0o700))
	l, err := readLedger(machine, testDir)
	noErr(t, err)
	want := tableSum{size: 100, whole: 1, tail: 2}
	noErr(t, errors.Join(l.add(7, want), l.sync(), l.add(8, want)))
	machine.FailSync(ledgerName)
	if err := l.sync(); !errors.Is(err, syscall.EIO) {
		t.Fatalf("sync: %v", err)
	}
	noErr(t, errors.Join(l.sync(), l.close()))
	l, err = readLedger(machine.LosePower(nil), testDir)
	noErr(t, err)
	for _, number := range []uint64{7, 8} {
		if got, ok := l.get(number); !ok || got != want {
			t.Errorf("table %d is lost: %v", number, got)
		}
	}
}

// TestFailedSyncOfFreedNumber: the next process reads that a number is free, which the disk
// does not know. Of the table that it gives it to it must not say that it is the old one.
func TestFailedSyncOfFreedNumber(t *testing.T) {
	machine := faultfs.NewPageCache()
	noErr(t, machine.MkdirAll(testDir, 0o700))
	l, err := readLedger(machine, testDir)
	noErr(t, err)
	noErr(t, errors.Join(l.add(7, tableSum{100, 1, 2}), l.sync()))
	machine.FailSync(ledgerName)
	if err := l.free(7); !errors.Is(err, syscall.EIO) {
		t.Fatalf("free: %v", err)
	}
	l, err = readLedger(machine, testDir)
	noErr(t, errors.Join(err, l.free(7)))
	l, err = readLedger(machine.LosePower(nil), testDir)
	noErr(t, err)
	if sum, ok := l.get(7); ok {
		t.Errorf("the ledger still says %+v", sum)
	}
}

// TestRewrittenLedgerStays: nor may a loss of power bring back the ledger that was there
// before, once tables can be made.
func TestRewrittenLedgerStays(t *testing.T) {
	disk := vfs.NewCrashableMem()
	noErr(t, disk.MkdirAll(testDir, 0o700))
	l, err := readLedger(disk, testDir)
	noErr(t, errors.Join(err, l.add(7, tableSum{100, 1, 2}), l.sync(), fsync.Dir(disk, testDir),
		fsync.Dir(disk, "")))
	l, err = readLedger(disk, testDir)
	noErr(t, errors.Join(err, l.rewrite(map[uint64]tableSum{8: {100, 1, 2}})))
	l, err = readLedger(disk.CrashClone(vfs.CrashCloneCfg{}), testDir)
	noErr(t, err)
	if got := l.numbers(); len(got) != 1 || got[0] != 8 {
		t.Errorf("the ledger has the tables %v", got)
	}
}
