package archive

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"
)

// Backup is a backup that was found, open to be read. The caller closes it.
type Backup struct {
	io.Reader
	io.Closer
	// Name is the backup's name in messages, Bytes its size.
	Name  string
	Bytes int64
}

// Find opens the backup at an address, whatever its name, or the newest one if the
// address is an archive's.
func Find(ctx context.Context, address string) (Backup, error) {
	named, err := openNamed(ctx, address)
	if err == nil && named.Bytes > 0 || err != nil && !errors.Is(err, fs.ErrNotExist) {
		return named, err
	}
	newest, err2 := openNewest(ctx, address)
	if err != nil {
		return newest, err2
	}
	// Some stores have an empty object for each folder.
	if err2 != nil {
		return named, nil
	}
	_ = named.Close() // it is empty
	return newest, nil
}

func openNamed(ctx context.Context, address string) (Backup, error) {
	if strings.HasSuffix(address, "/") {
		return Backup{}, fs.ErrNotExist
	}
	in, name, err := split(address)
	if err != nil {
		return Backup{}, fs.ErrNotExist // it can only be an archive
	}
	return open(ctx, in, name)
}

func openNewest(ctx context.Context, address string) (Backup, error) {
	a, err := New(address)
	if err != nil {
		return Backup{}, err
	}
	files, err := a.List(ctx)
	if err != nil {
		return Backup{}, err
	}
	last, err := Latest(a.String(), files)
	if err != nil {
		return Backup{}, err
	}
	return open(ctx, a, last.Name)
}

func open(ctx context.Context, a Archive, name string) (Backup, error) {
	content, size, err := a.Open(ctx, name)
	if err != nil {
		return Backup{}, err
	}
	place, _, _ := strings.Cut(a.String(), "?")
	return Backup{content, content, strings.TrimSuffix(place, "/") + "/" + name, size}, nil
}
