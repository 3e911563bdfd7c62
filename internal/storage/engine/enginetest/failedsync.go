package enginetest

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// RunFailedSync ends a process after a failed sync of the manifest. The next process
// may read data that is not on the disk. Everything that it calls durable must survive
// a power loss.
func RunFailedSync(t *testing.T, f Files) {
	open := func(files vfs.FS) engine.Engine {
		t.Helper()
		e, err := f.Open(filesDir, engine.Options{FS: files})
		noError(t, err)
		return e
	}
	machine := faultfs.NewPageCache()
	failed := open(machine)
	writeChain(t, failed, 0, commitsEach)
	machine.FailSync("MANIFEST-")
	if failed.Flush() == nil {
		t.Fatal("the manifest was not synced, and nobody says so")
	}
	next := open(machine)
	durable, err := next.DurableGet([]byte{2})
	noError(t, err)
	left := open(machine.LosePower(nil))
	found, err := left.Get([]byte{2})
	if err != nil || string(found) < string(durable) {
		t.Errorf("commit %x was called durable, and %x is left, %v", durable, found, err)
	}
	noError(t, errors.Join(left.Check(), left.Close(), next.Close()))
	_ = failed.Close()
}
