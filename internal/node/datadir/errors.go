package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/miruvor/miruvor/internal/kv"
)

// Explain returns why a data directory can't be used, with advice.
func Explain(dir string, err error) error {
	switch {
	case errors.Is(err, syscall.ENOTDIR):
		return kv.Invalid("data: %s is a file, not a directory: choose another data directory",
			fileAbove(dir))
	case errors.Is(err, syscall.EROFS):
		return kv.Invalid("data: %s is on a read-only file system: mount it for writing, "+
			"or choose another data directory", dir)
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return kv.Invalid("data: there is no space left for %s (%v), or no inodes (df -i): "+
			"free some, or choose another data directory", dir, err)
	case errors.Is(err, syscall.EIO):
		return kv.Invalid("data: the disk that holds %s has failed (%v): see what the kernel's "+
			"log says of it, or choose another data directory", dir, err)
	case errors.Is(err, fs.ErrPermission):
		return explainPermission(dir, err)
	case errors.Is(err, fs.ErrExist):
		if to, noLink := os.Readlink(dir); noLink == nil {
			return kv.Invalid("data: %s is a link to %s, which does not exist: "+
				"is its disk mounted?", dir, to)
		}
	}
	return kv.Invalid("data: %v", err)
}

// ExplainOpen returns advice for a directory whose files can't be opened or written.
func ExplainOpen(dir string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("data: user %d may not use all files in %s: run as their owner, "+
			"or change it (chown -R %[1]d %[2]s): %w", os.Getuid(), dir, err)
	}
	return ExplainDisk(dir, err)
}

func explainPermission(dir string, err error) error {
	user := os.Getuid()
	if _, missing := os.Stat(dir); errors.Is(missing, fs.ErrNotExist) {
		return kv.Invalid("data: user %d may not make the directory %s (%v): "+
			"make it, and that user its owner, or choose another data directory", user, dir, err)
	}
	return kv.Invalid("data: user %d may not use %s (%v): run as the owner of the directory, "+
		"or change its owner (chown -R %[1]d %[2]s)", user, dir, err)
}

// fileAbove returns the part of a path that should be a directory and is a file.
func fileAbove(path string) string {
	for at := path; ; at = filepath.Dir(at) {
		info, err := os.Stat(at)
		if err == nil && !info.IsDir() {
			return at
		}
		if at == filepath.Dir(at) {
			return path
		}
	}
}

// explainLock returns why a directory can't be locked.
func explainLock(dir string, err error) error {
	var path *fs.PathError // the file can't be opened
	var errno syscall.Errno
	switch {
	case errors.As(err, &path):
		return Explain(dir, err)
	case errors.As(err, &errno) && errno != syscall.EAGAIN && errno != syscall.EACCES:
		return kv.Invalid("data: files in %s can't be locked (%v): choose a data directory on a "+
			"local disk", dir, err)
	}
	return kv.Invalid("data: %s is in use by another process: stop that first", dir)
}

// ExplainDisk adds advice to an error of the disk that has dir.
func ExplainDisk(dir string, err error) error {
	again := "then start the node again: it has all that it has answered"
	switch {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return fmt.Errorf("%w; there is no space left for %s, or there are no inodes left "+
			"(df -i): free some, %s", err, dir, again)
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w; the disk that holds %s can't be written: mount it for writing, %s",
			err, dir, again)
	case errors.Is(err, syscall.EIO):
		return fmt.Errorf("%w; the disk that holds %s has failed: see what the kernel's log says "+
			"of it, %s", err, dir, again)
	}
	return err
}
