package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
)

// AsideDir begins the names that SetContentsAside gives.
const AsideDir = ".aside"

// asideMax is the maximum number of directories that are set aside.
const asideMax = 100

// AsideName returns an unused path derived from the given one.
func AsideName(files vfs.FS, path string) (string, error) {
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

// SetContentsAside leaves the directory where it is. The description is moved last: if
// the move is interrupted, the directory is refused and a rebuild can be repeated.
func (d *Dir) SetContentsAside() (string, error) {
	to, err := d.makeAsideDir()
	if err != nil {
		return "", err
	}
	return to, d.MoveAll(d.Path, to)
}

func (d *Dir) makeAsideDir() (string, error) {
	to, err := AsideName(d.FS, d.Join(AsideDir))
	if err != nil {
		return "", err
	}
	return to, d.FS.MkdirAll(to, 0o700)
}

// MustStay reports whether miruvor etcd shares the directory with other programs.
func (d *Dir) MustStay() bool { return d.exists(FenceFile) && d.isShared() }

// ListMovable lists what is set aside with the node's data.
func (d *Dir) ListMovable() ([]string, error) {
	names, err := List(d.FS, d.Path)
	if d.MustStay() {
		names = slices.DeleteFunc(names, func(name string) bool {
			return isForeign(name) || name == FenceFile || name == StrictFile || name == PeerTLSFile
		})
	}
	return names, err
}

// MoveAll moves a node's files from one directory to another. The description is last, and before
// it the file that keeps the node from starting.
func (d *Dir) MoveAll(from, to string) error {
	names, err := (&Dir{Path: from, FS: d.FS}).ListMovable()
	for _, last := range []string{DivergedFile, DescriptionFile} {
		if at := slices.Index(names, last); at >= 0 {
			names = append(slices.Delete(names, at, at+1), last)
		}
	}
	if err != nil {
		return err
	}
	return d.move(names, from, to)
}

func (d *Dir) move(names []string, from, to string) error {
	for _, name := range names {
		if err := d.FS.Rename(d.FS.PathJoin(from, name), d.FS.PathJoin(to, name)); err != nil {
			return err
		}
	}
	return errors.Join(d.Sync(to), d.Sync(from))
}
