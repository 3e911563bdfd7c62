package node

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"

	"github.com/miruvor/miruvor/internal/kv"
)

// explainDisk adds advice to an error of the disk that has dir.
func explainDisk(dir string, err error) error {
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

// causeOf returns err, or that the directory is gone if that explains it. A file that can't be
// found would otherwise count as damaged, with the advice to rebuild the node.
func (d *directory) causeOf(err error) error {
	if !errors.Is(err, kv.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return cmp.Or(d.checkPresent(), err)
}

// checkPresent returns an error if the directory, or a part of it, was deleted or
// renamed. The node would then write to files without names, which are lost when the
// process ends.
func (d *directory) checkPresent() error {
	if d.lock == nil {
		return nil // there is none
	}
	gone := func(path string) bool {
		_, err := d.fs.Stat(path)
		return errors.Is(err, fs.ErrNotExist)
	}
	lost := d.path
	if !gone(d.join(fileDescription)) {
		parts := []string{d.join(dirLog), d.join(dirEngine)}
		at := slices.IndexFunc(parts, gone)
		if at < 0 {
			return nil
		}
		lost = parts[at]
	}
	return fmt.Errorf("data: %s was removed or renamed while the node used it", lost)
}
