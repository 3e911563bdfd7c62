package raftlog

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// TestBusy looks at a writer whose disk takes a minute for a sync.
func TestBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(vfs.NewMem(), 1)
		l, err := Open(Options{FS: disk, Dir: "raft", SegmentBytes: 64 << 10})
		if err != nil {
			t.Fatal(err)
		}
		w := NewWriter(l, slog.New(slog.DiscardHandler), func(err error) { t.Error(err) })
		if busy := w.Busy(); busy != 0 {
			t.Errorf("busy for %v with nothing to do", busy)
		}
		disk.Inject(faultfs.Fault{Ops: faultfs.Sync, Files: "raft", Delay: time.Minute, Times: 1})
		record := Record{Shard: 1, Entries: makeEntries(1, 1, 1, 9)}
		if err := w.Submit(Job{Records: []Record{record}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		if busy := w.Busy(); busy != 30*time.Second {
			t.Errorf("busy for %v, want half a minute", busy)
		}
		w.Close()
		if busy := w.Busy(); busy != 0 {
			t.Errorf("busy for %v at the end", busy)
		}
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
}
