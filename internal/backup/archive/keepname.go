package archive

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
)

// KeepName makes the name of a new file permanent. If the disk refuses that, a power loss
// could take the file away, so KeepName removes it and returns the error.
func KeepName(path string) error { return keepName(path, syncFolder) }

func keepName(path string, sync func(dir string) error) error {
	if err := sync(filepath.Dir(path)); err != nil {
		return errors.Join(err, removeIfThere(path))
	}
	return nil
}

// syncFolder syncs the names in a folder. Some network file systems don't support that,
// and keep names without it. A folder that can be written but not read can't be synced.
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
