package directio

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// Direct and ordinary writes overlap, and reads between them fill the page cache.
func TestReadsSeeTheLastWrite(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	f := must(FS.Create(path, Category))
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	want, buf := make([]byte, 32*BlockBytes), Buffer(8*BlockBytes)
	must(f.Write(want))
	for i := range 100 {
		offset, n := random.IntN(len(want)-len(buf)), 1+random.IntN(len(buf))
		if i%3 > 0 {
			offset, n = offset&^(BlockBytes-1), max(n&^(BlockBytes-1), BlockBytes)
		}
		must(source.Read(buf[:n]))
		copy(want[offset:], buf[:n])
		must(f.WriteAt(buf[:n], int64(offset)))
		got := make([]byte, len(want))
		if must(f.ReadAt(got, 0)); !bytes.Equal(got, want) {
			t.Fatalf("after write %d, of %d bytes at %d, the file has other bytes", i, n, offset)
		}
	}
	must(f.Write(buf))
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(must(os.ReadFile(path)), append(want, buf...)) {
		t.Error("the closed file has other bytes")
	}
}

// device counts direct writes, and answers them with err.
type device struct {
	writes int
	err    error
}

func (d *device) WriteAt(p []byte, _ int64) (int, error) {
	d.writes++
	return len(p), d.err
}

func (d *device) Close() error { return nil }

func fileOn(d *device) *file {
	return &file{File: must(vfs.NewMem().OpenReadWrite("file", Category)), direct: d}
}

func TestWhichWritesAreDirect(t *testing.T) {
	buf := Buffer(2 * BlockBytes)
	for _, c := range []struct {
		name   string
		p      []byte
		offset int64
		direct int
	}{
		{"whole blocks", buf, BlockBytes, 1},
		{"one block", buf[:BlockBytes], 0, 1},
		{"odd length", buf[:BlockBytes+8], 0, 0},
		{"odd offset", buf, 8, 0},
		{"odd address", buf[8:][:BlockBytes], 0, 0},
	} {
		var d device
		if must(fileOn(&d).WriteAt(c.p, c.offset)); d.writes != c.direct {
			t.Errorf("%s: %d direct writes, want %d", c.name, d.writes, c.direct)
		}
	}
}

func TestRefusedWritesBecomeOrdinary(t *testing.T) {
	d := device{err: &os.PathError{Err: syscall.EINVAL}}
	f := fileOn(&d)
	for range 2 {
		must(f.Write(Buffer(BlockBytes)))
	}
	if size := must(f.Stat()).Size(); size != 2*BlockBytes || d.writes != 1 {
		t.Errorf("the file has %d bytes after %d direct writes", size, d.writes)
	}
}

func TestFailedWriteIsNotRepeated(t *testing.T) {
	f := fileOn(&device{err: syscall.EIO})
	if _, err := f.Write(Buffer(BlockBytes)); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the device's error", err)
	}
}
