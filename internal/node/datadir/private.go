package datadir

import (
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// othersMode are the permissions of the group and all other users.
const othersMode = 0o077

// KeepPrivate removes other users' access to the data directory, since it has all keys.
// New files are private anyway, but others may have created the directories, or an
// earlier version. It logs files that it can't change, and does not fail.
func (d *Dir) KeepPrivate(log *slog.Logger) {
	if runtime.GOOS == "windows" || vfs.Root(d.FS) != vfs.Default {
		return // there are no such permissions
	}
	var open openPaths
	for _, file := range []string{DescriptionFile, LockFile, EventsFile, AuthFile} {
		open.restrict(d.Join(file))
	}
	for _, part := range []string{LogDir, EngineDir} {
		open.restrictAll(d.Join(part))
	}
	if open.count > 0 {
		log.Warn("other users of this machine may be able to read stored data: "+
			"the permissions of some files can't be changed",
			"file", open.first, "mode", open.mode, "files", open.count, "err", open.err)
	}
	if d.isShared() {
		return
	}
	// Last, so that a private directory means that everything in it was checked.
	open = openPaths{}
	if open.restrict(d.Path); open.count > 0 {
		log.Info("other users of this machine can list the data directory, not read its files: "+
			"its permissions can't be changed", "data", d.Path, "mode", open.mode, "err", open.err)
	}
}

// isShared reports whether the directory holds files of other programs, which must stay in reach.
func (d *Dir) isShared() bool {
	names, _ := List(d.FS, d.Path) // opening it reports the error
	return slices.ContainsFunc(names, isForeign)
}

func isForeign(name string) bool {
	own := []string{
		DescriptionFile, FoundersFile, LockFile, DivergedFile, AuthFile, LogDir, EngineDir,
		"auto-tls.crt", "auto-tls.key", "fixtures",
	}
	return !isOfTakeover(name) && !slices.Contains(own, strings.TrimSuffix(name, unfinished))
}

// openPaths are files and directories that others can still use.
type openPaths struct {
	count int
	// first is one of the open paths, mode its permissions, and err the error if they
	// could not be changed.
	first string
	mode  fs.FileMode
	err   error
}

// restrictAll removes others' access to a directory and everything in it. The directory
// may be a link to one on another disk. It skips files that it can't read.
func (o *openPaths) restrictAll(dir string) {
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target
	}
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || entry.Type()&fs.ModeSymlink != 0:
		case entry.IsDir() && path != dir && isHarmless(entry.Name()):
			return fs.SkipDir
		default:
			o.restrict(path)
		}
		return nil
	})
}

// restrict leaves a file or a directory to its owner.
func (o *openPaths) restrict(path string) {
	info, err := os.Stat(path)
	if err != nil || info.Mode()&othersMode == 0 {
		return
	}
	err = os.Chmod(path, info.Mode()&^othersMode)
	if err == nil { // some file systems have no permissions, and say nothing
		if info, err = os.Stat(path); err != nil || info.Mode()&othersMode == 0 {
			return
		}
	}
	if o.count++; o.count == 1 {
		o.first, o.mode, o.err = path, info.Mode(), err
	}
}
