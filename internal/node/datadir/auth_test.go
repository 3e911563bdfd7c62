package datadir

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestNotedUsers(t *testing.T) {
	d, users := &Dir{FS: vfs.Default, Path: t.TempDir()}, []byte("{\n\"users\":[]}")
	err := errors.Join(d.NoteAuth(true), d.NoteUsers(kv.Record{Version: 7, Data: users}))
	if got := d.NotedUsers(); err != nil || got.Version != 7 || !bytes.Equal(got.Data, users) {
		t.Fatalf("%+v, %v", got, err)
	}
	whole, err := os.ReadFile(d.Join(AuthFile))
	if err != nil {
		t.Fatal(err)
	}
	for text, version := range map[string]uint64{
		"": 0, "7": 7, "8" + string(whole[1:]): 8, string(whole[:len(whole)-1]): 7,
	} {
		err := os.WriteFile(d.Join(AuthFile), []byte(text), 0o600)
		if got := d.NotedUsers(); err != nil || got.Version != version || got.Data != nil {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}
