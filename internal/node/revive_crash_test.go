package node

import (
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestRecoverShardsIsKilled: wherever the command is killed, it has recovered all shards or
// none. After another call the node serves all keys.
func TestRecoverShardsIsKilled(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 3, 2, DurabilityOS)
	c.awaitAll()
	c.load(0, 20)
	last := c.put(0, "last", "")
	before := c.all(0)
	c.awaitApplied()
	for i := range c.nodes {
		c.stop(i)
	}
	dir, loss := c.configs[0].Dir, Loss{Nodes: []string{"n2", "n3"}}
	disk := vfs.NewCrashableMem()
	if _, err := vfs.Clone(vfs.Default, disk, dir, dir, vfs.CloneSync); err != nil {
		t.Fatal(err)
	}
	var killed []*vfs.MemFS
	rng := rand.New(rand.NewPCG(1, 1))
	files := beforeWrites(disk, func() { killed = append(killed, crashOf(disk, 100, rng)) })
	if _, err := recoverShardsIn(files, dir, loss); err != nil {
		t.Fatal(err)
	}
	// lastWith has the last directory in which so many shards were still to be recovered.
	lastWith := map[int]*vfs.MemFS{}
	for i, left := range killed {
		orphans, err := recoverShardsIn(left, dir, loss)
		if err != nil {
			t.Fatalf("killed before write %d: %v", i, err)
		}
		if problems, err := check(left, dir, nil); err != nil || len(problems) > 0 {
			t.Fatalf("killed before write %d: check: %v, %v", i, problems, err)
		}
		lastWith[len(orphans)] = left
	}
	if len(lastWith) != 2 || lastWith[0] == nil || lastWith[3] == nil {
		t.Fatalf("the numbers of shards to recover are not just 0 and 3: %v", lastWith)
	}
	for _, left := range lastWith {
		c.configs[0].hooks.fs = left
		c.start(0)
		c.awaitKeys(0, before)
		if rev := c.put(0, "last", ""); rev <= last {
			t.Errorf("revision %d follows %d", rev, last)
		}
		c.stop(0)
	}
}
