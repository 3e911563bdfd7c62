// Package tempfile creates named temporary files. They remain if a process is
// killed, so it locks those that it uses, and later processes remove the others.
package tempfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/miruvor/miruvor/internal/backup/archive"
)

// CreateWhole creates a file atomically: it appears with all its contents, or not at
// all.
func CreateWhole(path string, fill func(*os.File) error) error {
	if _, err := os.Lstat(path); err == nil {
		return existsAlready(path)
	}
	dir, name := filepath.Split(path)
	unfinished := leftovers{filepath.Clean(dir + "."), name + ".", ".unfinished"}
	unfinished.remove()
	file, used, err := unfinished.makeFile()
	if err != nil {
		return cannotCreate(path, err)
	}
	defer used.Close()
	if err = fill(file); err == nil {
		err = file.Sync()
	}
	err = errors.Join(err, file.Close())
	if err == nil {
		err = publish(file.Name(), path)
	}
	return errors.Join(err, removeIfThere(file.Name()))
}

// cannotCreate explains an error of os.CreateTemp, which names a file that the user
// does not know.
func cannotCreate(path string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s can't be created: there is no directory %s", path, filepath.Dir(path))
	}
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err
	}
	return fmt.Errorf("%s can't be created: %w", path, err)
}

func existsAlready(path string) error {
	return fmt.Errorf("%s exists already, it is not overwritten", path)
}

func removeIfThere(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// publish gives a complete file its final name, durably. It uses a link, which fails if
// the name exists by now; on file systems without links it uses a rename, which would
// replace that file.
func publish(unfinished, path string) error {
	err := os.Link(unfinished, path)
	if errors.Is(err, fs.ErrExist) {
		return existsAlready(path)
	}
	if err != nil {
		if _, err := os.Lstat(path); err == nil {
			return existsAlready(path)
		}
		err = os.Rename(unfinished, path)
	}
	if err != nil {
		return err
	}
	return archive.KeepName(path)
}
