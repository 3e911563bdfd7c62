package node

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
)

// Owner is the node that a data directory belongs to.
type Owner struct {
	Name    string
	Cluster kv.ClusterID
}

// OwnerOf returns the owner of a data directory. It returns kv.ErrInvalid if dir is no
// data directory or in use, and kv.ErrCorrupt if its description is damaged.
func OwnerOf(dir string) (Owner, error) {
	desc, err := readDescription(vfs.Default, dir)
	if err == nil && desc == nil {
		if err = refuseForeign(vfs.Default, dir); !errors.Is(err, kv.ErrCorrupt) {
			err = kv.Invalid("data: %s is not a data directory, it has no %s", dir, fileDescription)
		}
	}
	if err != nil {
		return Owner{}, err
	}
	return Owner{Name: desc.Name, Cluster: desc.Cluster}, checkUnlocked(vfs.Default, dir)
}

// asideMax is the maximum number of directories that are set aside.
const asideMax = 100

// SetAside renames a data directory that no process uses, and returns the new path,
// beside the old one. If it can't be renamed, as a mount point, its contents move to a
// hidden directory in it. The next node there starts with an empty directory.
func SetAside(dir string) (to string, err error) { return setAside(vfs.Default, dir) }

func setAside(files vfs.FS, dir string) (to string, err error) {
	if err := checkUnlocked(files, dir); err != nil {
		return "", err
	}
	d := &directory{path: filepath.Clean(dir), fs: files}
	if to, err = asideName(files, d.path+".aside"); err != nil {
		return "", err
	}
	d.keepPrivate(slog.New(slog.DiscardHandler)) // for as long as it is kept
	if err := files.Rename(d.path, to); err != nil {
		if to, err2 := d.setContentsAside(); err2 == nil {
			return to, nil
		}
		return "", fmt.Errorf("data: %w", err)
	}
	return to, d.sync(files.PathDir(d.path))
}

// asideName returns an unused path derived from the given one.
func asideName(files vfs.FS, path string) (string, error) {
	to := path
	for i := range asideMax {
		if i > 0 {
			to = fmt.Sprintf("%s-%d", path, i+1)
		}
		if _, err := files.Stat(to); errors.Is(err, fs.ErrNotExist) {
			return to, nil
		}
	}
	return "", kv.Invalid("data: there are %d directories like %s already", asideMax, to)
}

// setContentsAside leaves the directory where it is. The description is moved last: if
// the move is interrupted, the directory is refused and a rebuild can be repeated.
func (d *directory) setContentsAside() (string, error) {
	to, err := asideName(d.fs, d.join(".aside"))
	if err != nil {
		return "", err
	}
	if err := d.fs.MkdirAll(to, 0o700); err != nil {
		return "", err
	}
	return to, d.moveAll(d.path, to)
}

// moveAll moves everything from one directory to another. The description is last, and before it
// the file that keeps the node from starting.
func (d *directory) moveAll(from, to string) error {
	names, err := listOwn(d.fs, from)
	for _, last := range []string{fileDiverged, fileDescription} {
		if at := slices.Index(names, last); at >= 0 {
			names = append(slices.Delete(names, at, at+1), last)
		}
	}
	for _, name := range names {
		if err == nil {
			err = d.fs.Rename(d.fs.PathJoin(from, name), d.fs.PathJoin(to, name))
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(d.sync(to), d.sync(from))
}
