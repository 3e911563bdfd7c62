package pebble

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// A sync makes all writes durable, however they fit into chunks.
func TestChunkedFileSyncsAll(t *testing.T) {
	disk, random := vfs.NewCrashableMem(), rand.NewChaCha8([32]byte{})
	file, err := disk.Create("f", vfs.WriteCategoryUnspecified)
	dir, dirErr := disk.OpenDir("")
	if err := errors.Join(err, dirErr, dir.Sync()); err != nil {
		t.Fatal(err)
	}
	f, want := &chunkedFile{File: file}, []byte(nil)
	for _, sizes := range [][]int{{1}, {chunkBytes}, {chunkBytes - 1, 2}, {7, 3 * chunkBytes}, {}} {
		for _, size := range sizes {
			p := make([]byte, size)
			_, _ = random.Read(p)
			want = append(want, p...)
			if n, err := f.Write(p); n != size || err != nil {
				t.Fatalf("wrote %d of %d: %v", n, size, err)
			}
		}
		if err := f.SyncData(); err != nil {
			t.Fatal(err)
		}
		left, err := disk.CrashClone(vfs.CrashCloneCfg{}).Open("f")
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(left); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("after %v: %d bytes of %d, %v", sizes, len(got), len(want), err)
		}
	}
}

// The sync fails if the last part can't be written.
func TestChunkedFileReportsLateErrors(t *testing.T) {
	disk := faultfs.New(vfs.NewMem(), 1)
	file, err := disk.Create("f", vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	disk.Inject(faultfs.Fault{Ops: faultfs.Write, Errno: syscall.ENOSPC})
	f := &chunkedFile{File: file}
	_, _ = f.Write([]byte("x"))
	if err := f.Sync(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("sync: %v", err)
	}
}
