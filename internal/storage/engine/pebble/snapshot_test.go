package pebble

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

func TestSnapshotClosesWhileManifestIsSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := faultfs.New(vfs.NewMem(), 1)
		e := mustOpen(t, Options{FS: disk})
		defer func() { noError(t, e.Close()) }()
		snapshot := e.NewSnapshot()
		slow := disk.Inject(faultfs.Fault{Ops: faultfs.Sync, Files: "MANIFEST", Delay: time.Second})
		flushed := make(chan error)
		go func() { flushed <- flushLong(t, e, 1) }()
		synctest.Wait()
		began := time.Now()
		noError(t, snapshot.Close())
		if took := time.Since(began); took > 0 || slow.Hits() != 1 {
			t.Errorf("Close takes %v, with %d slow syncs", took, slow.Hits())
		}
		noError(t, <-flushed)
	})
}
