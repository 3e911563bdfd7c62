package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// WithLock reads the description of a stopped node's directory, and holds its lock during do.
func WithLock(files vfs.FS, dir string, do func(*Dir) error) error {
	desc, err := ReadDescription(files, dir)
	if err != nil {
		return err
	}
	if desc == nil {
		return NoDescriptionError(dir)
	}
	if err := cmp.Or(desc.CheckReadable(dir), desc.CheckEngine(dir)); err != nil {
		return err
	}
	lock, err := Lock(files, dir)
	if err != nil {
		return err
	}
	return errors.Join(do(&Dir{Path: dir, FS: files, Desc: *desc}), lock.Close())
}

// NoDescriptionError returns the error for a directory that belongs to no node.
func NoDescriptionError(dir string) error {
	return kv.Invalid("data: %s is not a data directory, it has no %s", dir, DescriptionFile)
}

// Logs has the logs of a node's shards.
type Logs = map[kv.ShardID]*raftlog.Group

// ReadStopped opens the directory of a stopped node for reading, and closes it after read.
func ReadStopped(dir string, read func(*Dir, engine.Reader, Logs) error) error {
	return WithLock(ReadOnlyFS{vfs.Default}, dir, func(d *Dir) error {
		return ReadLogs(d.FS, dir, func(logs Logs) error {
			opts := engine.Options{FS: d.FS, ReadOnly: true}
			e, err := storage.Open(d.Desc.EngineName(), d.Join(EngineDir), opts)
			if err != nil {
				return fmt.Errorf("data: %s: engine: %w", dir, err)
			}
			return errors.Join(read(d, e, logs), e.Close())
		})
	})
}

// ReadLogs opens the log in a data directory for reading, and closes it after read.
func ReadLogs(files vfs.FS, dir string, read func(Logs) error) error {
	return raftlog.Read(files, files.PathJoin(dir, LogDir),
		func(logs Logs, problems []raftlog.Problem) error {
			if len(problems) > 0 {
				return fmt.Errorf("data: %s: log: %w: %s: run miruvor check %[1]s",
					dir, kv.ErrCorrupt, problems[0].What)
			}
			return read(logs)
		})
}

// WithEngine opens the engine of a node that does not run, and closes it after do. If the
// engine fails meanwhile, do may wait for it for ever. WithEngine then returns the
// failure, and can't close the engine.
func (d *Dir) WithEngine(opts engine.Options, do func(engine.Engine) error) error {
	failed := make(chan error, 1)
	opts.FS, opts.OnFailure = d.FS, func(err error) { failed <- err }
	e, err := storage.Open(d.Desc.EngineName(), d.Join(EngineDir), opts)
	if err != nil {
		return fmt.Errorf("data: %s: engine: %w", d.Path, err)
	}
	done := make(chan error, 1)
	go func() { done <- do(e) }()
	select {
	case err := <-done:
		return errors.Join(err, e.Close())
	case err := <-failed:
		return fmt.Errorf("data: %s: engine: %w", d.Path, err)
	}
}

// WithLog opens the log of a node that does not run, and closes it after do.
func (d *Dir) WithLog(do func(*raftlog.Log) error) error {
	log, err := raftlog.Open(raftlog.Options{
		FS: d.FS, Dir: d.Join(LogDir), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return fmt.Errorf("data: %s: log: %w", d.Path, err)
	}
	return errors.Join(do(log), log.Close())
}

// ReadOnlyFS allows reading a directory on a read-only file system: no process can
// change it, so it counts as locked although the lock file can't be opened.
type ReadOnlyFS struct{ vfs.FS }

// Lock implements vfs.FS.
func (f ReadOnlyFS) Lock(name string) (io.Closer, error) {
	lock, err := f.FS.Lock(name)
	if errors.Is(err, syscall.EROFS) {
		return io.NopCloser(nil), nil
	}
	return lock, err
}

// Unwrap implements vfs.FS.
func (f ReadOnlyFS) Unwrap() vfs.FS { return f.FS }
