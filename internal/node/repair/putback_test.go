package repair

import (
	"errors"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// A log that can't be listed may have replicas that the other nodes need.
func TestPutBackRefusesUnreadableLog(t *testing.T) {
	disk := faultfs.New(vfs.Default, 1)
	d := &datadir.Dir{Path: t.TempDir(), FS: disk}
	if err := refuseIfNeeded(d, nil); err != nil {
		t.Errorf("without a log: %v", err)
	}
	disk.Inject(faultfs.Fault{Ops: faultfs.Open, Files: d.Join(datadir.LogDir), Errno: syscall.EIO})
	if err := refuseIfNeeded(d, nil); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the I/O error", err)
	}
}
