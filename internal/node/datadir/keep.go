package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// KeptDir begins the names of the copies that recoveries keep. Each is a whole data directory,
	// and only an operator deletes it.
	KeptDir = ".before-recovery"
	// draftDir is a copy that is not kept yet, and may be incomplete.
	draftDir = ".draft"
)

// dataParts are all that a node needs of its directory. The description is the last.
var dataParts = []string{LogDir, EngineDir, FoundersFile, AuthFile, DescriptionFile}

// ErrNoCopy is the cause of the error of a recovery that could not keep a copy.
var ErrNoCopy = kv.Invalid("the data could not be copied")

// WithDraft copies the data of a locked directory whose stores are closed, and then calls do. The
// copy stays only if do calls keep, which it must do before its first change. If the copy has
// failed, keep returns ErrNoCopy, so that a command which changes nothing needs no room.
func (d *Dir) WithDraft(do func(keep func() error) error) error {
	draft := d.Join(draftDir)
	failure := d.FS.RemoveAll(draft) // a process that was killed leaves one
	if failure == nil {
		failure = d.writeDraft(draft)
	}
	if failure != nil {
		_ = d.FS.RemoveAll(draft) // the stores need the room, and the next removal reports errors
	}
	err := do(func() error {
		if failure != nil {
			return kv.Because(ErrNoCopy, "nothing was changed: a copy of the data can't be kept "+
				"in %s: %v. Make room there, or add --no-copy to miruvor recover, which then "+
				"can't be undone", d.Path, failure)
		}
		to, err := AsideName(d.FS, d.Join(KeptDir))
		if err == nil {
			err = d.FS.Rename(draft, to)
		}
		return errors.Join(err, d.Sync(d.Path))
	})
	return errors.Join(err, d.FS.RemoveAll(draft))
}

// writeDraft durably copies the node's data into a new folder.
func (d *Dir) writeDraft(draft string) error {
	var files []string
	var bytes int64
	for _, part := range append(slices.Clone(dataParts), DivergedFile) {
		err := d.walk(part, func(name string, size int64) {
			files, bytes = append(files, name), bytes+size
		})
		if err != nil {
			return err
		}
	}
	// A link takes no room now, but it does once the node has rewritten that table.
	if free, reserve := d.Room(""); reserve > 0 && free < bytes+reserve {
		return fmt.Errorf("it needs %d MiB, and %d MiB are free", (bytes+reserve)>>20, free>>20)
	}
	folders := []string{draft}
	for _, name := range files {
		to, duplicate := d.FS.PathJoin(draft, name), vfs.Copy
		if ext := filepath.Ext(name); ext == ".sst" || ext == ".blob" { // no engine changes these
			duplicate = vfs.LinkOrCopy
		}
		folders = append(folders, d.FS.PathDir(to))
		if err := d.FS.MkdirAll(d.FS.PathDir(to), 0o700); err != nil {
			return err
		}
		if err := duplicate(d.FS, d.Join(name), to); err != nil {
			return err
		}
	}
	slices.Sort(folders)
	for _, folder := range slices.Compact(folders) {
		if err := d.Sync(folder); err != nil {
			return err
		}
	}
	return nil
}

// walk visits the files of a part, which may be missing. It leaves out the log's spare segments.
func (d *Dir) walk(part string, visit func(name string, size int64)) error {
	info, err := d.FS.Stat(d.Join(part))
	switch {
	case errors.Is(err, fs.ErrNotExist), filepath.Ext(part) == ".free":
		return nil
	case err != nil:
		return err
	case !info.IsDir():
		visit(part, info.Size())
		return nil
	}
	names, err := List(d.FS, d.Join(part))
	slices.Sort(names)
	for _, name := range names {
		err = errors.Join(err, d.walk(d.FS.PathJoin(part, name), visit))
	}
	return err
}

// KeptCopies returns the paths of the copies that recoveries have kept in a data directory.
func KeptCopies(dir string) (paths []string) {
	names, _ := vfs.Default.List(dir) // the recovery has reported a directory that can't be read
	slices.Sort(names)
	for _, name := range names {
		if strings.HasPrefix(name, KeptDir) {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}
