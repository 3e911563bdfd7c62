package raftlog

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestOpenLogIsVerified(t *testing.T) {
	fs, l, _ := smallLog(t)
	files := l.Files()
	if len(files) < 2 {
		t.Fatalf("%d segments", len(files))
	}
	for _, file := range files {
		must(t, file.Check())
		f, err := fs.OpenReadWrite(file.Path, diskCategory)
		must(t, err)
		_, err = f.WriteAt([]byte("sixteen bad ones"), file.Bytes-16)
		if must(t, errors.Join(err, f.Close())); !errors.Is(file.Check(), kv.ErrCorrupt) {
			t.Errorf("%s is changed: %v", file.Path, file.Check())
		}
		if must(t, fs.Remove(file.Path)); !errors.Is(file.Check(), kv.ErrCorrupt) {
			t.Errorf("%s is deleted: %v", file.Path, file.Check())
		}
	}
	must(t, l.Close())
	must(t, files[0].Check()) // it is no longer in use
}
