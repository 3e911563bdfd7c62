//go:build rocksdb

package nodetest

import (
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage"
)

// TestMoveToAnotherEngine follows the documented way to move a cluster to another
// storage engine, while clients write.
func TestMoveToAnotherEngine(t *testing.T) {
	c := startCluster(t, "b", "c")
	l := startLoad(c)
	for _, to := range []storage.Name{storage.Pebble, storage.RocksDB} {
		c.renew(func(p *process) { p.env = []string{"MIRUVOR_STORAGE_ENGINE=" + string(to)} })
		for _, p := range c.processes {
			at, err := storage.Of(vfs.Default, filepath.Join(p.dir, "engine"))
			if at != to || err != nil {
				t.Errorf("%s is on %q, %v; want %q", p.name, at, err, to)
			}
		}
	}
	l.verify()
	c.check()
}
