package tempfile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// leftovers are the files in dir whose names have the prefix and the suffix.
type leftovers struct{ dir, prefix, suffix string }

// remove deletes unused leftovers. It keeps those that it can't open or lock.
func (l leftovers) remove() {
	entries, err := os.ReadDir(l.dir)
	if err != nil {
		return
	}
	for _, entry := range entries {
		name := entry.Name()
		if len(name) <= len(l.prefix+l.suffix) || !strings.HasPrefix(name, l.prefix) ||
			!strings.HasSuffix(name, l.suffix) || !entry.Type().IsRegular() {
			continue
		}
		path := filepath.Join(l.dir, name)
		if file, err := os.Open(path); err == nil {
			if lockFile(file, false) {
				_ = os.Remove(path) // the next one tries again
			}
			_ = file.Close()
		}
	}
}

// makeFile creates a file, which is in use until the caller closes used.
func (l leftovers) makeFile() (file *os.File, used io.Closer, err error) {
	for {
		file, err = os.CreateTemp(l.dir, l.prefix+"*"+l.suffix)
		if err != nil {
			return nil, nil, err
		}
		if used = use(file.Name()); used != nil {
			return file, used, nil
		}
		_ = file.Close()
	}
}

// use locks a new file. It returns nil if another process has already
// taken it for a leftover.
func use(path string) io.Closer {
	file, err := os.Open(path)
	if err == nil {
		_ = lockFile(file, true) // without locks, no process removes it
		_, err = os.Lstat(path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		_ = file.Close()
		return nil
	}
	return file
}
