package datadir

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
)

// TestExplainLock distinguishes a lock that is taken from one that can't be.
func TestExplainLock(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{syscall.EAGAIN, "in use by another process"},
		{syscall.EACCES, "in use by another process"},
		{errors.New("lock held by current process"), "in use by another process"},
		{syscall.ENOLCK, "can't be locked"},
		{&fs.PathError{Op: "open", Path: "d/LOCK", Err: syscall.EACCES}, "chown"},
	} {
		err := explainLock(t.TempDir(), c.err)
		if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: %v, want %q", c.err, err, c.want)
		}
	}
}

// TestKeepPrivateFollowsLinks: a part of the directory may be on another disk.
func TestKeepPrivateFollowsLinks(t *testing.T) {
	dir, disk := t.TempDir(), t.TempDir()
	file := filepath.Join(disk, "1.seg")
	err := errors.Join(os.WriteFile(file, nil, 0o644), os.Chmod(disk, 0o755),
		os.Symlink(disk, filepath.Join(dir, LogDir)))
	if err != nil {
		t.Fatal(err)
	}
	d := &Dir{Path: dir, FS: vfs.Default}
	d.KeepPrivate(slog.New(slog.DiscardHandler))
	for _, path := range []string{dir, disk, file} {
		if info, err := os.Stat(path); err != nil || info.Mode()&othersMode != 0 {
			t.Errorf("%s: %v, %v", path, info.Mode(), err)
		}
	}
}

func TestReserve(t *testing.T) {
	const mib = 1 << 20
	for _, test := range []struct{ totalMiB, reserveMiB, partMiB int64 }{
		{32, 16, 4},
		{64, 16, 4},
		{256, 64, 4},
		{1024, 128, 16},
		{4096, 204, 64},
		{100 << 10, 256, 64},
		{1 << 20, 256, 64},
	} {
		reserve, part := ReserveOf(test.totalMiB*mib)/mib, partOf(test.totalMiB*mib)/mib
		if reserve != test.reserveMiB || part != test.partMiB {
			t.Errorf("of %d MiB, %d are kept free, and parts have %d", test.totalMiB, reserve, part)
		}
	}
}
