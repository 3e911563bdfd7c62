package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// copyOf stops a node, and returns a copy of its directory.
func (c *testCluster) copyOf(i int) string {
	c.t.Helper()
	c.stop(i)
	to := filepath.Join(c.t.TempDir(), "copy")
	if err := os.CopyFS(to, os.DirFS(c.configs[i].Dir)); err != nil {
		c.t.Fatal(err)
	}
	return to
}

// awaitFailure waits until a node fails for a cause, with advice, and stops it.
func (c *testCluster) awaitFailure(i int, cause error, advice string) {
	c.t.Helper()
	select {
	case err := <-c.nodes[i].Failed():
		if !errors.Is(err, cause) || !strings.Contains(err.Error(), advice) {
			c.t.Errorf("n%d fails with %q, not with %q and %q", i+1, err, cause, advice)
		}
	case <-time.After(patience):
		c.t.Errorf("n%d goes on", i+1)
	}
	c.stop(i)
}

// TestOldCopyFailsWithAdvice: the node stops in order, and the others go on.
func TestOldCopyFailsWithAdvice(t *testing.T) { virtual.Test(t, testOldCopyFailsWithAdvice) }

func testOldCopyFailsWithAdvice(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	old := c.copyOf(2)
	c.start(2)
	c.awaitAll()
	c.load(0, 20)
	c.awaitApplied()
	c.stop(2)
	c.configs[2].Dir = old
	c.start(2)
	c.awaitFailure(2, replica.ErrOldCopy, "miruvor rebuild "+old)
	c.put(0, "after", "1")
	c.awaitThat("the finding", func() bool {
		return c.nodes[0].Findings().Has(3, health.NodeFailed)
	})
}

// TestOldCopyIsMarkedWhileItWaits: a node that goes on as an old copy has the mark for which
// rebuild --undo refuses a directory, until it has caught up.
func TestOldCopyIsMarkedWhileItWaits(t *testing.T) {
	virtual.Test(t, testOldCopyIsMarkedWhileItWaits)
}

func testOldCopyIsMarkedWhileItWaits(t *testing.T) {
	c := newTestCluster(t, 3, 2, DurabilityOS)
	c.awaitAll()
	old := c.copyOf(2)
	c.start(2)
	c.awaitAll()
	for range 20 {
		c.load(0, 5)
		c.awaitApplied()
	}
	for i := range c.nodes {
		c.stop(i)
	}
	c.configs[2].Dir = old
	c.start(0)
	c.start(2)
	c.awaitThat("the mark", c.nodes[2].dir.IsOldCopy)
	c.start(1)
	c.awaitAll()
	c.awaitThat("the mark to go", func() bool { return !c.nodes[2].dir.IsOldCopy() })
}

// TestFailureAmidAComparison: the pass that finds an old copy has opened a view, and never returns
// it. The engine still closes without an error.
func TestFailureAmidAComparison(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	n := c.nodes[0]
	n.threads.get()[0].inbox.put(input{run: func(now wire.Instant, w *worker.Worker) {
		applied, _ := replica.AppliedIn(n.engine, kv.SystemShard)
		ask := &wire.Compare{Op: wire.CompareAsk, Replica: 1, Index: applied}
		w.Receive(now, n.self.ID, replica.CompareSend(n.self.ID, kv.SystemShard, ask).Message)
		panic(replica.ErrOldCopy)
	}})
	c.awaitFailure(0, replica.ErrOldCopy, "miruvor rebuild")
}

// TestOtherHistoryFailsWithAdvice: two nodes go on from old copies, then the third comes back.
func TestOtherHistoryFailsWithAdvice(t *testing.T) {
	virtual.Test(t, testOtherHistoryFailsWithAdvice)
}

func testOtherHistoryFailsWithAdvice(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	var old [2]string
	for i := range old {
		old[i] = c.copyOf(i)
		c.start(i)
		c.awaitAll()
	}
	c.load(0, 20)
	c.awaitApplied()
	for i := range c.nodes {
		c.stop(i)
	}
	for i := range old {
		c.configs[i].Dir = old[i]
		c.start(i)
	}
	c.awaitReady(0)
	c.put(0, "other", "1")
	c.start(2)
	// If an election is under way, either side may get the majority of a shard.
	var err error
	failed := 0
	select {
	case err = <-c.nodes[0].Failed():
	case err = <-c.nodes[1].Failed():
		failed = 1
	case err = <-c.nodes[2].Failed():
		failed = 2
	case <-time.After(patience):
	}
	if !errors.Is(err, replica.ErrDiverged) ||
		!strings.Contains(err.Error(), datadir.TwoHistoriesPage) {
		t.Errorf("a node should fail for its history, with advice: %v", err)
	}
	for i, n := range c.nodes {
		c.nodes[i] = nil
		if err := n.Stop(t.Context()); err != nil && !errors.Is(err, replica.ErrDiverged) {
			t.Error(err)
		}
	}
	// A supervisor can't start it again, but an operator can.
	mark := filepath.Join(c.configs[failed].Dir, datadir.DivergedFile)
	if err := Preflight(c.configs[failed]); err == nil || !strings.Contains(err.Error(), mark) {
		t.Errorf("a start should be refused, and name %s: %v", mark, err)
	}
	if err := errors.Join(os.Remove(mark), Preflight(c.configs[failed])); err != nil {
		t.Errorf("without the file: %v", err)
	}
}

// TestRestartBeforeTheRebuild: a node ends after it has found another history, and before it has
// found a majority. Its next start goes on from there, unless a recovery has begun.
func TestRestartBeforeTheRebuild(t *testing.T) { virtual.Test(t, testRestartBeforeTheRebuild) }

func testRestartBeforeTheRebuild(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.put(2, "a", "1")
	c.nodes[2].threads.get()[0].inbox.put(input{
		run: func(wire.Instant, *worker.Worker) { panic(replica.ErrDiverged) },
	})
	c.awaitFailure(2, replica.ErrDiverged, datadir.TwoHistoriesPage)

	c.start(2)
	if peers := c.nodes[2].OutvotedBy(t.Context()); len(peers) != 2 {
		t.Errorf("it is outvoted by %v, want both others", peers)
	}
	if _, err := c.nodes[2].Range(t.Context(), kv.RangeRequest{
		Range: kv.Range{Start: []byte("a")}, Serializable: true,
	}); err == nil {
		t.Error("it answers from its own history")
	}
	c.awaitFailure(2, replica.ErrDiverged, "To start it all the same, delete")

	c.stop(1)
	c.start(2)
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if peers := c.nodes[2].OutvotedBy(ctx); peers != nil {
		t.Errorf("it is outvoted by %v, which are no majority", peers)
	}
	c.awaitFailure(2, kv.ErrInvalid, "To start it all the same, delete")

	loss := repair.Loss{Nodes: []string{"n1", "n2"}, Shards: []kv.ShardID{1}}
	if _, err := repair.RecoverShards(c.configs[2].Dir, loss); err != nil {
		t.Fatal(err)
	}
	if _, err := Start(c.configs[2]); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("after a recovery of one shard, a start should be refused: %v", err)
	}
}

// TestMarkThatCannotBeWritten: the node still fails for its history, and does not advise a start,
// as it does after other faults of the disk.
func TestMarkThatCannotBeWritten(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]faultfs.Fault{
		"no space": {Ops: faultfs.Create, Files: datadir.DivergedFile, Errno: syscall.ENOSPC},
		"no sync":  {Ops: faultfs.Sync, Files: datadir.DivergedFile, Errno: syscall.EIO},
	} {
		disk := faultfs.New(vfs.NewMem(), 1)
		n := startOn(t, disk)
		disk.Inject(fault)
		n.threads.get()[0].inbox.put(input{
			run: func(wire.Instant, *worker.Worker) { panic(replica.ErrDiverged) },
		})
		err := <-n.Failed()
		for _, want := range []string{
			datadir.TwoHistoriesPage, "not be written", fault.Errno.Error(),
		} {
			if !errors.Is(err, replica.ErrDiverged) || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: the node fails without %q: %v", name, want, err)
			}
		}
		if strings.Contains(err.Error(), "start the node again") {
			t.Errorf("%s: the node advises a start: %v", name, err)
		}
	}
}
