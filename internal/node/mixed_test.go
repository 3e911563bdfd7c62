//go:build rocksdb

package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage"
)

// TestMixedEngines moves a cluster from Pebble to RocksDB and back, as documented: one
// node after the other loses its directory and gets its data from the others, by
// snapshots of another engine.
func TestMixedEngines(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 3, Cluster{Shards: 3}, Config{
		Durability: DurabilityOS, Engine: storage.Pebble,
	})
	c.awaitAll()
	c.load(0, 200)
	for _, to := range []storage.Name{storage.RocksDB, storage.Pebble} {
		for i := range c.configs {
			c.stop(i)
			if err := os.RemoveAll(c.configs[i].Dir); err != nil {
				t.Fatal(err)
			}
			c.configs[i].Engine = to
			c.start(i)
			c.awaitReady(i)
			c.load(i, 50)
			at, err := storage.Of(c.nodes[i].dir.FS, filepath.Join(c.configs[i].Dir,
				datadir.EngineDir))
			if at != to || err != nil {
				t.Errorf("n%d is on %q, %v; want %q", i+1, at, err, to)
			}
		}
		c.sameEverywhere()
	}
	c.checkStopped()
}
