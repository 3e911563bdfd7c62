package archive

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

// KeepName makes a new file's directory entry durable. If the sync fails, a power loss
// could drop the file, so KeepName removes it and returns the error.
func KeepName(path string) error { return keepName(path, syncFolder) }

func keepName(path string, sync func(dir string) error) error {
	if err := sync(filepath.Dir(path)); err != nil {
		return errors.Join(err, removeIfThere(path))
	}
	return nil
}

// syncFolder fsyncs a directory. Some network file systems don't support that, and don't
// need it. A folder that can be written but not read can't be synced.
func syncFolder(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer func() { _ = dir.Close() }()
	err = dir.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}
