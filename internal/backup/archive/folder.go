package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// folder is an archive in a directory, maybe on a network file system.
type folder struct {
	path string
	// sync is syncFolder, except in tests.
	sync func(dir string) error
}

// unfinishedSuffix ends the name of a file that is being written.
const unfinishedSuffix = ".unfinished"

func newFolder(path string) (Archive, error) {
	if path == "" {
		return nil, kv.Invalid("the path is empty")
	}
	path, err := filepath.Abs(path)
	return &folder{path, syncFolder}, err
}

// String implements Archive.
func (f *folder) String() string { return f.path }

// List implements Archive.
func (f *folder) List(ctx context.Context) ([]File, error) {
	entries, err := os.ReadDir(f.path)
	if err != nil {
		return nil, f.explain(err)
	}
	var files []File
	names := map[string]bool{}
	for _, e := range entries {
		noteProgress(ctx)
		names[e.Name()] = true
		file, ok := parseName(e.Name())
		if !ok || !e.Type().IsRegular() {
			continue
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			continue // it was removed meanwhile
		}
		if err != nil {
			return nil, err
		}
		file.Bytes = info.Size()
		files = append(files, file)
	}
	return listed(files, names), nil
}

// explain adds advice to the error of a missing folder. It is not created: if a disk is
// not mounted there, the backups would fill another one.
func (f *folder) explain(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("there is no folder %s: create it, or mount its disk", f.path)
	}
	return err
}

// Create implements Archive.
func (f *folder) Create(
	ctx context.Context, name string, _ int64, fill func(io.Writer) error,
) error {
	file, err := os.CreateTemp(f.path, name+".*"+unfinishedSuffix)
	if err != nil {
		return f.explain(err)
	}
	if err = fill(&contextWriter{ctx, file}); err != nil {
		err = fmt.Errorf("%s: %w", f.path, err)
	} else {
		err = file.Sync()
	}
	err = errors.Join(err, file.Close())
	path := filepath.Join(f.path, name)
	if err == nil {
		err = os.Rename(file.Name(), path)
	}
	if err != nil {
		return errors.Join(err, removeIfThere(file.Name()))
	}
	return keepName(path, f.sync)
}

// contextWriter writes until ctx ends.
type contextWriter struct {
	ctx context.Context
	to  io.Writer
}

// Write implements io.Writer.
func (w *contextWriter) Write(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	n, err := w.to.Write(p)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		err = failed.Err // the temporary file's name would only confuse
	}
	return n, err
}

// Open implements Archive.
func (f *folder) Open(_ context.Context, name string) (io.ReadCloser, int64, error) {
	file, err := os.Open(filepath.Join(f.path, name))
	if err != nil {
		return nil, 0, err
	}
	info, err := file.Stat()
	if err == nil && info.IsDir() {
		err = fmt.Errorf("%w: %s is a folder", fs.ErrNotExist, file.Name())
	}
	if err != nil {
		return nil, 0, errors.Join(err, file.Close())
	}
	return file, info.Size(), nil
}

// Remove implements Archive.
func (f *folder) Remove(_ context.Context, name string) error {
	return removeIfThere(filepath.Join(f.path, name))
}

func removeIfThere(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// RemoveUnfinished implements Archive.
func (f *folder) RemoveUnfinished(_ context.Context, of Owner, before time.Time) error {
	entries, err := os.ReadDir(f.path)
	if err != nil {
		return f.explain(err)
	}
	var errs []error
	for _, e := range entries {
		name, isUnfinished := strings.CutSuffix(e.Name(), unfinishedSuffix)
		end := strings.LastIndexByte(name, '.')
		if !isUnfinished || end < 0 {
			continue
		}
		info, err := e.Info()
		if of.owns(name[:end]) && err == nil && info.ModTime().Before(before) {
			errs = append(errs, removeIfThere(filepath.Join(f.path, e.Name())))
		}
	}
	return errors.Join(errs...)
}
