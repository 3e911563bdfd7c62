package node

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestRecoverShardsIsKilled: wherever the command is killed, it has recovered all shards or
// none. After another call the node serves all keys.
func TestRecoverShardsIsKilled(t *testing.T) { virtual.Test(t, testRecoverShardsIsKilled) }

func testRecoverShardsIsKilled(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newTestCluster(t, 3, 2, DurabilityOS)
	c.awaitAll()
	c.load(0, 20)
	last := c.put(0, "last", "")
	before := c.all(0)
	c.awaitApplied()
	for i := range c.nodes {
		c.stop(i)
	}
	dir, loss := c.configs[0].Dir, repair.Loss{Nodes: []string{"n2", "n3"}}
	disk := vfs.NewCrashableMem()
	if _, err := vfs.Clone(vfs.Default, disk, dir, dir, vfs.CloneSync); err != nil {
		t.Fatal(err)
	}
	var killed []*vfs.MemFS
	rng := rand.New(rand.NewPCG(1, 1))
	files := beforeWrites(disk, func() { killed = append(killed, crashOf(disk, 100, rng)) })
	if _, err := repair.RecoverShardsFS(files, dir, loss); err != nil {
		t.Fatal(err)
	}
	// lastWith has the last directory in which so many shards were still to be recovered.
	lastWith := map[int]*vfs.MemFS{}
	var unfinished *vfs.MemFS
	for i, left := range killed {
		other := crashOf(left, 100, rng)
		found, err := repair.RecoverShardsFS(left, dir, loss)
		if err != nil {
			t.Fatalf("killed before write %d: %v", i, err)
		}
		if problems, err := repair.CheckFS(left, dir, nil); err != nil || len(problems) > 0 {
			t.Fatalf("killed before write %d: check: %v, %v", i, problems, err)
		}
		if lastWith[len(found.Orphans)] = left; len(found.Orphans) > 0 {
			unfinished = other
		}
	}
	// A shard that has got no entry may be left to another node after all.
	loss.Shards = []kv.ShardID{0, 1}
	if _, err := repair.RecoverShardsFS(unfinished, dir, loss); err != nil {
		t.Fatal(err)
	}
	if problems, err := repair.CheckFS(unfinished, dir, nil); err != nil || len(problems) > 0 {
		t.Fatalf("with fewer shards: check: %v, %v", problems, err)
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

// TestKilledRecoveryDoesNotStart: a recovery appends entries to the logs that the former group
// would take for its own. So wherever it is killed, a directory with one is recovered or refused.
// A second recovery can't leave out such a shard.
func TestKilledRecoveryDoesNotStart(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testKilledRecoveryDoesNotStart)
}

func testKilledRecoveryDoesNotStart(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.put(0, "a", "1")
	c.awaitApplied()
	for i := range c.nodes {
		c.stop(i)
	}
	dir, disk := c.configs[0].Dir, vfs.NewCrashableMem()
	if _, err := vfs.Clone(vfs.Default, disk, dir, dir, vfs.CloneSync); err != nil {
		t.Fatal(err)
	}
	before, _ := entriesAndLost(t, disk, dir)
	var killed []*vfs.MemFS
	rng := rand.New(rand.NewPCG(1, 1))
	files := beforeWrites(disk, func() { killed = append(killed, crashOf(disk, 100, rng)) })
	_, err := repair.RecoverShardsFS(files, dir, repair.Loss{Nodes: []string{"n2", "n3"}})
	if err != nil {
		t.Fatal(err)
	}
	if after, _ := entriesAndLost(t, disk, dir); after == before {
		t.Fatal("the recovery has appended nothing")
	}
	refused := 0
	for i, left := range killed {
		if entries, lost := entriesAndLost(t, left, dir); entries == before || len(lost) == 2 {
			continue
		}
		refused++
		config := c.configs[0]
		config.hooks.fs = left
		n, started := Start(config)
		if started == nil {
			t.Fatalf("killed before write %d: it starts, %v", i, n.Stop(t.Context()))
		}
		_, checked := repair.CheckFS(left, dir, nil)
		fewer := repair.Loss{Nodes: []string{"n2", "n3"}, Shards: []kv.ShardID{kv.SystemShard}}
		_, repeated := repair.RecoverShardsFS(left, dir, fewer)
		for _, err := range []error{started, checked, repeated} {
			if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "not finished") {
				t.Fatalf("killed before write %d: %v", i, err)
			}
		}
	}
	if refused == 0 {
		t.Error("it was never killed between the log and the engine")
	}
}

// entriesAndLost returns the sum of a stopped node's last indexes, and the nodes that it refuses.
func entriesAndLost(t *testing.T, files vfs.FS, dir string) (entries uint64, lost member.Lost) {
	t.Helper()
	desc, err := datadir.ReadDescription(files, dir)
	if err != nil {
		t.Fatal(err)
	}
	d := &datadir.Dir{Path: dir, FS: files, Desc: *desc}
	opts := engine.Options{Logger: slog.New(slog.DiscardHandler)}
	err = d.WithEngine(opts, func(e engine.Engine) error {
		return d.WithLog(func(log *raftlog.Log) (err error) {
			for _, g := range repair.LogsOf(log) {
				last, _ := g.LastIndex()
				entries += last
			}
			lost, err = member.LoadLost(e)
			return err
		})
	})
	if err != nil {
		t.Fatal(err)
	}
	return entries, lost
}

// TestRecoverShardsOfKilledNode: one node has become three, and all are killed. The engine of the
// first still has it as the only voter, and that of the last has it as a learner.
func TestRecoverShardsOfKilledNode(t *testing.T) { virtual.Test(t, testRecoverShardsOfKilledNode) }

func testRecoverShardsOfKilledNode(t *testing.T) {
	disk := vfs.NewCrashableMem()
	c := newClusterOf(t, 1, Cluster{Shards: 1, Replicas: 3}, Config{hooks: testHooks{fs: disk}})
	c.awaitReady(0)
	c.join("n2")
	c.join("n3")
	c.awaitAll()
	c.await("three voters", func() error {
		for shard := range kv.ShardID(2) {
			for node := range kv.NodeID(3) {
				if r := c.replicaOn(0, shard, node+1); r.ID == 0 || r.Learner {
					return fmt.Errorf("%v has %+v", shard, r)
				}
			}
		}
		return nil
	})
	// A replica that has applied a later entry has saved the commit of the last change.
	last := c.put(0, "a", "1")
	if _, err := c.nodes[0].LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 1000}); err != nil {
		t.Fatal(err)
	}
	before := c.all(0)
	c.awaitApplied()
	killed := crashOf(disk, 100, rand.New(rand.NewPCG(1, 1)))
	for i := range c.nodes {
		c.stop(i)
		c.configs[i].hooks.fs = nil
	}
	for i, lost := range map[int][]string{0: {"n2", "n3"}, 2: {"n1", "n2"}} {
		dir := c.configs[i].Dir
		if _, err := vfs.Clone(killed, vfs.Default, dir, dir); err != nil {
			t.Fatal(err)
		}
		if found, err := repair.ReadContents(dir); err != nil || found.Shards[1].Revision != last {
			t.Errorf("n%d has %+v, %v; want %v", i+1, found, err, last)
		}
		if got := fmt.Sprint(c.recoverShards(i, repair.Loss{Nodes: lost})); got != "[s0 s1]" {
			t.Errorf("n%d recovers %s", i+1, got)
		} else {
			c.awaitKeys(i, before)
			c.put(i, "b", "1")
		}
		c.stop(i)
	}
}

// TestRecoverAgainAfterKill: a node is killed before its engine has the revisions that it has
// assigned since a recovery. Those after the next recovery are higher.
func TestRecoverAgainAfterKill(t *testing.T) { virtual.Test(t, testRecoverAgainAfterKill) }

func testRecoverAgainAfterKill(t *testing.T) {
	c := newTestCluster(t, 3, 2, DurabilityOS)
	c.awaitAll()
	c.put(0, "a", "1")
	c.awaitApplied()
	for i := range c.nodes {
		c.stop(i)
	}
	dir, disk := c.configs[0].Dir, vfs.NewCrashableMem()
	if _, err := vfs.Clone(vfs.Default, disk, dir, dir, vfs.CloneSync); err != nil {
		t.Fatal(err)
	}
	_, err := repair.RecoverShardsFS(disk, dir, repair.Loss{Nodes: []string{"n2", "n3"}})
	if err != nil {
		t.Fatal(err)
	}
	c.configs[0].hooks.fs = disk
	c.start(0)
	c.awaitReady(0)
	last := c.put(0, "a", "2")
	killed := crashOf(disk, 100, rand.New(rand.NewPCG(1, 1)))
	c.stop(0)
	if _, err := repair.RecoverFS(killed, dir, nil); err != nil {
		t.Fatal(err)
	}
	c.configs[0].hooks.fs = killed
	c.start(0)
	c.awaitReady(0)
	if got := c.get(0, "a"); got != "2" {
		t.Fatalf("a is %q", got)
	}
	if rev := c.put(0, "a", "3"); rev <= last {
		t.Errorf("revision %d follows %d", rev, last)
	}
}
