package node

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
)

func TestRefusedRecoveryWithoutSystemShard(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 1, Cluster{Replicas: 1}, Config{Durability: DurabilityOS})
	c.awaitAll()
	second := c.join("n2")
	c.awaitAll()
	c.stop(second)
	c.checkRefusedRecovery(second, recovery.ErrNoSystemShard)
	markRecovering(t, c.configs[second].Dir)
	_, err := repair.FindOrphans(c.configs[second].Dir, repair.Loss{Nodes: []string{"n1"}})
	if err != nil {
		t.Errorf("with --lost: %v", err)
	}
}

func TestRefusedRecoveryWithoutData(t *testing.T) {
	t.Parallel()
	c := planCluster(t, 3, Cluster{}, Config{Durability: DurabilityOS})
	c.start(0)
	c.stop(0)
	c.checkRefusedRecovery(0, repair.ErrNoData)
}

// checkRefusedRecovery checks that a stopped node is refused, and starts afterwards, also
// if an earlier version has left its mark.
func (c *testCluster) checkRefusedRecovery(i int, want error) {
	c.t.Helper()
	dir := c.configs[i].Dir
	if _, err := repair.ReadContents(dir); !errors.Is(err, want) {
		c.t.Errorf("the dry run: %v", err)
	}
	_, err := repair.RecoverFS(vfs.Default, dir, func(step string) error {
		c.t.Errorf("the recovery gets to the step %q", step)
		return nil
	})
	if !errors.Is(err, want) {
		c.t.Errorf("recover: %v", err)
	}
	c.start(i)
	c.stop(i)

	markRecovering(c.t, dir)
	c.start(i)
	c.stop(i)

	markRecovering(c.t, dir)
	if _, err := repair.Recover(dir); !errors.Is(err, want) {
		c.t.Errorf("recover with the mark: %v", err)
	}
	if desc, err := datadir.ReadDescription(vfs.Default, dir); err != nil || desc.Recovering != 0 {
		c.t.Errorf("it leaves %+v, %v", desc, err)
	}
}

func markRecovering(t testing.TB, dir string) {
	t.Helper()
	desc, err := datadir.ReadDescription(vfs.Default, dir)
	if err != nil {
		t.Fatal(err)
	}
	desc.Recovering = 7
	err = (&datadir.Dir{Path: dir, FS: vfs.Default, Desc: *desc}).WriteDescription()
	if err != nil {
		t.Fatal(err)
	}
}
