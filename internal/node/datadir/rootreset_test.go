package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestRootResetExpires(t *testing.T) {
	r := RootResetIn(t.TempDir())
	if err := errors.Join(os.Mkdir(filepath.Dir(r.path), 0o700), r.Begin([]byte("h"))); err != nil {
		t.Fatal(err)
	}
	if hash := r.Pending(); string(hash) != "h" {
		t.Errorf("a new request has %q", hash)
	}
	old := time.Now().Add(-2 * RootResetTimeout)
	if err := os.Chtimes(r.path, old, old); err != nil || r.Pending() != nil || r.HasEnded() {
		t.Errorf("an old request has %q, %v", r.Pending(), err)
	}
}
