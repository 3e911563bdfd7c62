package node

import (
	"io"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// TestStartExplainsTheVolume: if a volume refuses its first file, the error says what
// to do.
func TestStartExplainsTheVolume(t *testing.T) {
	for _, c := range []struct {
		errno syscall.Errno
		want  string
	}{
		{syscall.EROFS, "is on a read-only file system: mount it for writing"},
		{syscall.EACCES, "chown -R"},
		{syscall.ENOSPC, "df -i"},
		{syscall.EDQUOT, "there is no space left for"},
		{syscall.EIO, "has failed"},
	} {
		// LOCK is the first file, node.json the second; the engine's come late.
		for _, file := range []string{"LOCK", datadir.DescriptionFile, "MANIFEST"} {
			if file != "LOCK" && c.errno == syscall.EROFS {
				continue
			}
			disk := faultfs.New(vfs.Default, 1)
			disk.Inject(faultfs.Fault{Ops: faultfs.Create, Files: file, Errno: c.errno})
			cfg := planCluster(t, 1, Cluster{}, Config{Durability: DurabilityOS}).configs[0]
			cfg.hooks.fs = lockingFS{disk}
			_, err := Start(cfg)
			if err == nil || !strings.Contains(err.Error(), c.want) ||
				strings.Contains(err.Error(), "another process") {
				t.Errorf("%v for %s: %v", c.errno, file, err)
			}
		}
	}
}

// lockingFS creates lock files like other files.
type lockingFS struct{ *faultfs.FS }

// Lock implements vfs.FS.
func (f lockingFS) Lock(name string) (io.Closer, error) {
	file, err := f.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	return file, nil
}

// TestCheckOnAReadOnlyFileSystem: nothing can be locked there, nor changed.
func TestCheckOnAReadOnlyFileSystem(t *testing.T) {
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitReady(0)
	c.stop(0)
	disk := faultfs.New(vfs.Default, 1)
	disk.Inject(faultfs.Fault{Ops: faultfs.Create, Errno: syscall.EROFS})
	if found, err := repair.CheckFS(lockingFS{disk}, c.configs[0].Dir, nil); err != nil ||
		len(found) > 0 {
		t.Errorf("%v, %v", found, err)
	}
}

// TestSetAsideOnAMountPoint: the directory can't be renamed, but its contents can.
func TestSetAsideOnAMountPoint(t *testing.T) {
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitReady(0)
	c.put(0, "a", "1")
	c.stop(0)
	dir := c.configs[0].Dir
	for _, want := range []string{".aside", ".aside-2"} {
		disk := faultfs.New(vfs.Default, 1)
		disk.Inject(faultfs.Fault{Ops: faultfs.Rename, Errno: syscall.EBUSY, Times: 1})
		to, err := repair.SetAsideFS(disk, dir)
		if err != nil || to != filepath.Join(dir, want) {
			t.Fatalf("%q, %v", to, err)
		}
		if found, err := repair.Check(to, nil); err != nil || len(found) > 0 {
			t.Errorf("%s: %v, %v", to, found, err)
		}
		c.start(0) // with an empty directory
		c.awaitReady(0)
		c.stop(0)
	}
}

// Wherever a move is interrupted, a diverged history keeps the file that stops its node.
func TestInterruptedMoveKeepsDivergence(t *testing.T) {
	for range 20 { // the names are listed in any order
		testInterruptedMove(t)
	}
}

func testInterruptedMove(t *testing.T) {
	disk := vfs.NewMem()
	for _, name := range []string{
		datadir.DivergedFile, datadir.EngineDir, datadir.LogDir, datadir.DescriptionFile,
	} {
		if err := disk.MkdirAll(disk.PathJoin("/data", name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	d := &datadir.Dir{Path: "/data", FS: beforeWrites(disk, func() {
		left, _ := datadir.List(disk, "/data")
		hasHistory := slices.Contains(left, datadir.EngineDir) ||
			slices.Contains(left, datadir.LogDir)
		if hasHistory && !slices.Contains(left, datadir.DivergedFile) {
			t.Errorf("the directory has %v", left)
		}
	})}
	if _, err := d.SetContentsAside(); err != nil {
		t.Fatal(err)
	}
}
