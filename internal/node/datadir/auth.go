package datadir

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"

	"github.com/miruvor/miruvor/internal/kv"
)

// AuthFile exists while the node knows that authentication is enabled. Its replica of the system
// shard may lag behind that. It is empty, or has the users that the node has last known.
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

// NoteUsers writes the record of the users durably to AuthFile, if that exists.
func (d *Dir) NoteUsers(r kv.Record) error {
	d.noting.Lock()
	defer d.noting.Unlock()
	if !d.HadAuth() {
		return nil
	}
	return d.replaceFile(AuthFile, fmt.Appendf(nil, "%d\n%s\n%s", r.Version, sumOfUsers(r), r.Data))
}

// NotedUsers returns the record in AuthFile. It has no data if that is damaged, and version 0 if
// nothing can be read.
func (d *Dir) NotedUsers() kv.Record {
	if !d.HadAuth() {
		return kv.Record{}
	}
	f, err := d.FS.Open(d.Join(AuthFile))
	if err != nil {
		return kv.Record{}
	}
	defer f.Close()
	text, err := io.ReadAll(f)
	first, rest, _ := bytes.Cut(text, []byte("\n"))
	sum, data, _ := bytes.Cut(rest, []byte("\n"))
	version, malformed := strconv.ParseUint(string(first), 10, 64)
	if err != nil || malformed != nil {
		return kv.Record{}
	}
	r := kv.Record{Version: version, Data: data}
	if string(sum) != sumOfUsers(r) {
		r.Data = nil
	}
	return r
}

func sumOfUsers(r kv.Record) string {
	return fmt.Sprintf("%08x", crc32.Update(uint32(r.Version), crc32.IEEETable, r.Data))
}
