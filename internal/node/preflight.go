package node

import (
	"context"
	"errors"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Preflight returns the error with which Start would refuse cfg at once: an invalid
// setting or peer address, or a directory that belongs to another node, has a newer
// format or is in use. It changes nothing, so that several nodes can be checked before
// one starts.
func Preflight(cfg Config) error {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return err
	}
	if err := probe(cfg.Listen); err != nil {
		return err
	}
	if cfg.Durability == DurabilityMemory {
		return nil
	}
	cfg, err := prepareRename(context.Background(), cfg)
	if err != nil {
		return err
	}
	if _, err := readOwnDescription(cfg); err != nil {
		return err
	}
	return checkUnlocked(cfg.hooks.fs, cfg.Dir)
}

// checkUnlocked refuses a directory that a process uses.
func checkUnlocked(files vfs.FS, dir string) error {
	path := files.PathJoin(dir, fileLock)
	if _, err := files.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	lock, err := lockDirectory(files, dir)
	if err != nil {
		return err
	}
	return lock.Close()
}
