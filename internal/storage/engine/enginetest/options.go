package enginetest

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// RunOptions checks that an implementation heeds the options.
func RunOptions(t *testing.T, f Files) {
	t.Run("compression", func(t *testing.T) {
		packed, plain := f.sizeOf(t, ""), f.sizeOf(t, engine.Uncompressed)
		if plain < writtenBytes || packed > writtenBytes/2 {
			t.Errorf("%d bytes take %d, and %d uncompressed", writtenBytes, packed, plain)
		}
	})
	t.Run("memory", func(t *testing.T) {
		flushed := make(chan struct{}, 1000)
		e, err := f.Open(filesDir, engine.Options{
			FS: vfs.NewMem(), MemtableBytes: 64 << 10, Compactions: 1,
			OnFlush: func() { flushed <- struct{}{} },
		})
		noError(t, err)
		defer func() { noError(t, e.Close()) }()
		writeMuch(t, e)
		<-flushed // although nobody asked for it
	})
	t.Run("open files", f.testTablesMax)
}

// testTablesMax reads more tables than may be open at once.
func (f Files) testTablesMax(t *testing.T) {
	const tables, most = 150, 70
	dir := t.TempDir()
	e, err := f.Open(dir, engine.Options{TablesMax: most})
	noError(t, err)
	defer func() { noError(t, e.Close()) }()
	// Compactions move these tables as they are. But while one is slow, RocksDB merges the newest.
	var keys [][]byte
	for i := 0; i < tables || countTables(dir) < tables; i++ {
		if i == 10*tables {
			t.Fatalf("there are only %d tables", countTables(dir))
		}
		keys = append(keys, []byte{3, byte(i >> 8), byte(i)})
		commit(t, e, func(b engine.Batch) { noError(t, b.Set(keys[i], []byte{1})) })
		noError(t, e.Flush())
	}
	for _, key := range keys {
		_, err := e.Get(key)
		noError(t, err)
	}
	if _, err := os.ReadDir(openFiles); err != nil {
		t.Skip(err)
	}
	// The engine closes tables in the background.
	deadline := time.Now().Add(time.Minute)
	for n := countOpen(dir); n > most; n = countOpen(dir) {
		if time.Now().After(deadline) {
			t.Fatalf("%d tables are open, and %d may be", n, most)
		}
		runtime.Gosched()
	}
}

// openFiles has a link for each open file of this process.
const openFiles = "/proc/self/fd"

// countOpen returns how many tables in dir are open.
func countOpen(dir string) (n int) {
	open, _ := os.ReadDir(openFiles)
	for _, file := range open {
		name, _ := os.Readlink(filepath.Join(openFiles, file.Name()))
		if strings.HasPrefix(name, dir) && strings.HasSuffix(name, tableSuffix) {
			n++
		}
	}
	return n
}

const tableSuffix = ".sst"

func countTables(dir string) int {
	names, _ := filepath.Glob(filepath.Join(dir, "*"+tableSuffix))
	return len(names)
}

// writtenBytes is what writeMuch writes.
const writtenBytes = 1 << 20

func writeMuch(t *testing.T, e engine.Engine) {
	t.Helper()
	value := bytes.Repeat([]byte("once more "), writtenBytes/2560+1)
	for i := range 256 {
		commit(t, e, func(b engine.Batch) { noError(t, b.Set([]byte{3, byte(i)}, value)) })
	}
}

// sizeOf returns the size on disk of highly compressible data.
func (f Files) sizeOf(t *testing.T, c engine.Compression) int64 {
	t.Helper()
	e, err := f.Open(filesDir, engine.Options{FS: vfs.NewMem(), Compression: c})
	noError(t, err)
	writeMuch(t, e)
	noError(t, e.Flush())
	bytes, _ := e.DiskUsage()
	noError(t, e.Close())
	return bytes
}
