package datadir

import (
	"errors"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Wherever the move was interrupted, the next start finishes it.
func TestRejoinIsResumed(t *testing.T) {
	own, peers := []string{LogDir, EngineDir, DescriptionFile, DivergedFile}, []string{"a:1", "b:1"}
	for moved := range len(own) + 1 {
		d := &Dir{Path: t.TempDir(), FS: vfs.Default}
		to, err := d.BeginRejoin(peers)
		for _, name := range append(own, "node.crt") {
			err = errors.Join(err, d.replaceFile(name, nil))
		}
		if err := errors.Join(err, d.move(own[:moved], d.Path, to)); err != nil {
			t.Fatal(err)
		}
		for _, want := range [][]string{peers, nil} {
			got, err := d.ContinueRejoin()
			if err := errors.Join(err, d.EndRejoin()); err != nil || !slices.Equal(got, want) {
				t.Errorf("after %d: it would join %q, want %q: %v", moved, got, want, err)
			}
		}
		left, _ := List(d.FS, d.Path)
		kept, _ := List(d.FS, to)
		if !slices.Equal(left, []string{"node.crt"}) || len(kept) != len(own) {
			t.Errorf("after %d: %q are left, and %q kept", moved, left, kept)
		}
	}
}
