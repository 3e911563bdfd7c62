package datadir

import (
	"fmt"
	"io"
	"strconv"
)

// AuthFile exists while the node knows that authentication is enabled. Its replica of the system
// shard may lag behind that. It is empty, or has a version of the users that the node has known.
const AuthFile = "AUTH"

// HadAuth reports whether AuthFile exists.
func (d *Dir) HadAuth() bool { return d.exists(AuthFile) }

// NoteAuth creates AuthFile durably, or removes it.
func (d *Dir) NoteAuth(enabled bool) error {
	if enabled == d.HadAuth() {
		return nil
	}
	d.noting.Lock()
	defer d.noting.Unlock()
	if enabled {
		return d.replaceFile(AuthFile, nil)
	}
	if err := d.FS.Remove(d.Join(AuthFile)); err != nil {
		return fmt.Errorf("data: %w", err)
	}
	return nil
}

// NoteUsers writes a version durably to AuthFile, if that exists.
func (d *Dir) NoteUsers(version uint64) error {
	d.noting.Lock()
	defer d.noting.Unlock()
	if !d.HadAuth() {
		return nil
	}
	return d.replaceFile(AuthFile, strconv.AppendUint(nil, version, 10))
}

// NotedUsers returns the version in AuthFile, or 0 if none can be read.
func (d *Dir) NotedUsers() uint64 {
	if !d.HadAuth() {
		return 0
	}
	f, err := d.FS.Open(d.Join(AuthFile))
	if err != nil {
		return 0
	}
	defer f.Close()
	text, err := io.ReadAll(f)
	version, malformed := strconv.ParseUint(string(text), 10, 64)
	if err != nil || malformed != nil {
		return 0
	}
	return version
}
