package pebble

import (
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestMemoryFollowsTheSizeOfTheStore(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		files, input uint64
		// flush is 0 if only a full memtable is flushed.
		flush int64
		large bool
	}{
		"empty":           {0, 0, flushBytesMin, false},
		"small":           {32 * mib, 10 * mib, 8 * mib, false},
		"compresses well": {mib, 256 * mib, 0, false},
		"large":           {1536 * mib, 0, 0, true},
	} {
		s := &sizing{memtableBytes: 12 * mib}
		s.fileBytes.Store(c.files)
		s.noteInput(c.input)
		s.noteInput(0)
		if s.isLarge() != c.large {
			t.Errorf("%s: large is %v", name, s.isLarge())
		}
		if c.flush == 0 && s.isFlushDue(0, 12*mib) ||
			c.flush > 0 && (s.isFlushDue(0, c.flush-1) || !s.isFlushDue(0, c.flush)) {
			t.Errorf("%s: the flush is not due at %d bytes", name, c.flush)
		}
	}
}

// Pebble by itself flushes at half a memtable at first, and then at a full one.
func TestSmallStoreFlushesEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const memtable = 16 << 20
		e := mustOpen(t, Options{FS: vfs.NewMem(), MemtableBytes: memtable})
		defer func() { noError(t, e.Close()) }()
		for range 1000 {
			b := e.NewBatch()
			noError(t, b.Set([]byte("a"), make([]byte, 10_000)))
			noError(t, b.Commit())
			if synctest.Wait(); e.durable.bytes() > flushBytesMin {
				t.Fatalf("%d bytes are not flushed", e.durable.bytes())
			}
		}
		if m := e.db.Metrics(); m.Flush.Count != 6 || m.MemTable.Size > memtable/4 {
			t.Errorf("%d flushes, want 6; the memtable has %d", m.Flush.Count, m.MemTable.Size)
		}
	})
}

func TestManifestStaysShort(t *testing.T) {
	const memtable = 64 << 10
	files := vfs.NewMem()
	e := mustOpen(t, Options{FS: files, MemtableBytes: memtable})
	for range 200 {
		fill(t, e, 1, 32, []byte("v"))
		noError(t, e.Flush())
	}
	noError(t, e.Close())
	desc, err := pebble.Peek(e.dir, files)
	noError(t, err)
	data, err := readFile(files, desc.ManifestFilename)
	if noError(t, err); len(data) > 2*memtable/manifestsAMemtable {
		t.Errorf("the manifest has %d bytes", len(data))
	}
}
