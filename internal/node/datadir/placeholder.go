package datadir

import (
	"bytes"
	"embed"
	"io"
	"path"
)

// Placeholders are the paths of files that make a directory pass a sidecar's validation of etcd's
// data: a log without entries, and a database whose only key is the highest revision. That key is
// too short for etcd and for a restore.
var Placeholders = []string{
	EtcdDir + "/snap/db", EtcdDir + "/wal/0000000000000000-0000000000000000.wal",
}

// The contents are how a placeholder is recognized, so they must never change.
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
	got, err := io.ReadAll(io.LimitReader(file, int64(len(want))+1))
	return err == nil && bytes.Equal(got, want)
}
