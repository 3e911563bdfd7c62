package datadir

import (
	"bytes"
	"embed"
	"errors"
	"io"
	"path"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/backup/bolt"
)

// Placeholders are the paths of files that make a directory pass a sidecar's validation of etcd's
// data: a log without entries, and a database whose only key is the highest revision. That key is
// too short for etcd and for a restore.
var Placeholders = []string{etcdDatabase, EtcdDir + "/wal/0000000000000000-0000000000000000.wal"}

const (
	etcdDatabase   = EtcdDir + "/snap/db"
	placeholderKey = "\x7f\xff\xff\xff\xff\xff\xff\xff"
)

// The log is recognized by its bytes and the database by its key, so these must never change.
//
//go:embed placeholders
var placeholders embed.FS

// Placeholder returns the content for one of Placeholders, and nil for another file name.
func Placeholder(part string) []byte {
	content, _ := placeholders.ReadFile("placeholders/" + path.Base(part))
	return content
}

// IsPlaceholder reports whether a part of the directory is a placeholder that a node has put there.
// A copy in another directory is not: somebody takes that for a backup.
func (d *Dir) IsPlaceholder(part string) bool {
	want := Placeholder(part)
	if want == nil || !d.exists(FenceFile) {
		return false
	}
	file, err := d.FS.Open(d.Join(part))
	if err != nil {
		return false
	}
	defer file.Close()
	if part == etcdDatabase {
		return hasOnlyPlaceholderKey(file)
	}
	got, err := io.ReadAll(io.LimitReader(file, int64(len(want))+1))
	return err == nil && bytes.Equal(got, want)
}

// hasOnlyPlaceholderKey recognizes the database even if etcdutl has rewritten its pages.
func hasOnlyPlaceholderKey(file vfs.File) (found bool) {
	info, err := file.Stat()
	if err != nil {
		return false
	}
	db, err := bolt.Open(etcdDatabase, file, info.Size())
	if err != nil {
		return false
	}
	_, err = db.Each("key", func(key, _ []byte) error {
		if found = string(key) == placeholderKey; !found {
			return errors.New("it has data")
		}
		return nil
	})
	return found && err == nil
}
