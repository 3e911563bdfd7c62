package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/fsync"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// The parts of a data directory.
const (
	DescriptionFile = "node.json"
	LockFile        = "LOCK"
	EngineDir       = "engine"
	IngestDir       = EngineDir + "/" + engine.IngestDir
	LogDir          = "log"
	// unfinished is the suffix of a file that is being written.
	unfinished = ".new"
)

// Dir is a data directory. Open locks it.
type Dir struct {
	// noting serializes the changes of AuthFile.
	noting sync.Mutex
	Path   string
	FS     vfs.FS
	lock   io.Closer
	Desc   Description
	// Clock is the time for a recovery of the directory. It is nil outside the simulator.
	Clock sched.Clock
	// describing serializes the changes of Desc while the node runs.
	describing sync.Mutex
	// volatile is true if FS is in memory.
	volatile bool
}

// InMemory returns a directory that is lost when the node stops.
func InMemory(desc Description) *Dir {
	return &Dir{Path: "memory", FS: vfs.NewMem(), Desc: desc, volatile: true}
}

// Open creates the directory if it is missing, locks it, and makes it private.
func (d *Dir) Open(log *slog.Logger) (err error) {
	if err := d.make(); err != nil {
		return Explain(d.Path, err)
	}
	if d.lock, err = Lock(d.FS, d.Path); err != nil {
		return err
	}
	d.KeepPrivate(log)
	return nil
}

// Lock locks a directory against other processes.
func Lock(files vfs.FS, dir string) (io.Closer, error) {
	lock, err := files.Lock(files.PathJoin(dir, LockFile))
	if err != nil {
		return nil, explainLock(dir, err)
	}
	return lock, nil
}

// Join returns the path of a part of the directory.
func (d *Dir) Join(part string) string { return d.FS.PathJoin(d.Path, part) }

// ErrForeign is the error of RefuseForeign for files that a node would not touch.
var ErrForeign = kv.Invalid("the directory holds other files")

// RefuseForeign keeps a node out of a directory that holds something else.
func RefuseForeign(files vfs.FS, dir string) error {
	names, err := List(files, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Explain(dir, err)
	}
	// Empty parts may be separate volumes, mounted for a new node.
	isPart := func(name string) bool { return name == LogDir || name == EngineDir }
	others := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return isOfTakeover(name) || isPart(name) && isEmptyDir(files, files.PathJoin(dir, name))
	})
	if slices.ContainsFunc(others, isPart) &&
		slices.Contains(names, LogDir) && slices.Contains(names, EngineDir) {
		return fmt.Errorf("%w: data: %s at offset 0: the file is missing",
			kv.ErrCorrupt, files.PathJoin(dir, DescriptionFile))
	}
	if err := RefuseEtcdData(files, dir); err != nil {
		return err
	}
	cause := ErrForeign
	if i := slices.IndexFunc(others, isPart); i >= 0 {
		cause, others = kv.ErrInvalid, others[i:]
	}
	for _, name := range others {
		if name != LockFile && name != DescriptionFile+unfinished {
			return kv.Because(cause, "data: %s holds %q but no %s, so it is not a node's "+
				"data directory: give an empty directory, or one that does not exist",
				dir, name, DescriptionFile)
		}
	}
	return nil
}

// make creates the directory durably. An existing one may be from a process that was
// killed before it synced it.
func (d *Dir) make() error {
	if _, err := d.FS.Stat(d.Join(DescriptionFile)); err == nil {
		return d.Sync(d.Path)
	}
	there := d.Path
	for d.FS.PathDir(there) != there {
		if _, err := d.FS.Stat(there); err == nil {
			break
		}
		there = d.FS.PathDir(there)
	}
	if err := d.FS.MkdirAll(d.Path, 0o700); err != nil {
		return err
	}
	made := true
	for dir := d.Path; d.FS.PathDir(dir) != dir; dir = d.FS.PathDir(dir) {
		made = made && dir != there
		// An existing parent may belong to others, so that this user can't sync it.
		if err := d.Sync(d.FS.PathDir(dir)); err != nil && made {
			return err
		}
	}
	return nil
}

// Sync makes the names in a directory survive a crash.
func (d *Dir) Sync(path string) error {
	if err := fsync.Dir(d.FS, path); err != nil {
		return fmt.Errorf("data: %w", err)
	}
	return nil
}

// Has reports whether a part of the directory has files in it. A part that can't be listed is an
// error: its data may be intact.
func (d *Dir) Has(part string) (bool, error) {
	names, err := List(d.FS, d.Join(part))
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR) {
		return false, fmt.Errorf("data: %w", err)
	}
	return len(names) > 0, nil
}

// CheckComplete refuses a directory that has lost its log or its engine. Without its log a
// node would break the promises it made as a voter, without its engine it would lose
// data. A new directory gets the log first, then the engine, and groups in the log
// last.
func (d *Dir) CheckComplete() error {
	hasLog, logErr := d.Has(LogDir)
	hasEngine, engineErr := d.Has(EngineDir)
	switch err := cmp.Or(logErr, engineErr); {
	case err != nil:
		return err
	case hasEngine && !hasLog:
		return d.IncompleteError("an engine", "log")
	case hasLog && !hasEngine:
		groups, _, err := raftlog.Inspect(d.FS, d.Join(LogDir))
		if err == nil && len(groups) > 0 {
			err = d.IncompleteError("a log", "engine")
		}
		return err
	}
	return nil
}

// IncompleteError returns the error for a directory that has one part and lacks the other.
func (d *Dir) IncompleteError(there, gone string) error {
	return fmt.Errorf("%w: data: %s has %s but no %s that belongs to it",
		kv.ErrCorrupt, d.Path, there, gone)
}

// Close releases the lock.
func (d *Dir) Close() error {
	if d.lock == nil {
		return nil
	}
	return d.lock.Close()
}

// Clear deletes the leftovers of an earlier restore. Parts that are separate volumes
// are emptied.
func (d *Dir) Clear() error {
	for _, part := range []string{LogDir, EngineDir} {
		names, err := List(d.FS, d.Join(part))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("data: %w", err)
		}
		for _, name := range names {
			if err := d.FS.RemoveAll(d.FS.PathJoin(d.Join(part), name)); err != nil {
				return fmt.Errorf("data: %w", err)
			}
		}
	}
	return d.Sync(d.Path)
}

// CheckUnlocked refuses a directory that a process uses.
func CheckUnlocked(files vfs.FS, dir string) error {
	path := files.PathJoin(dir, LockFile)
	if _, err := files.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	lock, err := Lock(files, dir)
	if err != nil {
		return err
	}
	return lock.Close()
}

// isHarmless reports whether volumes, desktops or new home directories have such a file
// by themselves: lost+found, .snapshot, .DS_Store, .bashrc. The links of a mounted
// ConfigMap or Secret, ..data, don't count: nothing can be stored there.
func isHarmless(name string) bool {
	switch name {
	case "lost+found", "System Volume Information", "$RECYCLE.BIN", "aquota.user", "aquota.group":
		return true
	}
	return strings.HasPrefix(name, ".") && !strings.HasPrefix(name, "..")
}

// List lists a directory without harmless files.
func List(files vfs.FS, dir string) ([]string, error) {
	names, err := files.List(dir)
	return slices.DeleteFunc(names, isHarmless), err
}

func isEmptyDir(files vfs.FS, dir string) bool {
	names, err := List(files, dir)
	return err == nil && len(names) == 0
}
