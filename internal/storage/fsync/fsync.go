// Package fsync makes changes of a directory durable. Syncing a file does not sync its name.
package fsync

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Dir makes the names in a directory survive a crash.
func Dir(fs vfs.FS, path string) error {
	dir, err := fs.OpenDir(path)
	if err == nil {
		err = errors.Join(dir.Sync(), dir.Close())
	}
	if err != nil {
		return fmt.Errorf("sync directory %s: %w", path, err)
	}
	return nil
}
