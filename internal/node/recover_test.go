package node

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// all returns all keys with their revisions, as a node reads them.
func (c *testCluster) all(i int) []kv.KeyValue {
	c.t.Helper()
	r, err := c.nodes[i].Range(c.t.Context(), kv.RangeRequest{})
	if err != nil {
		c.t.Fatal(err)
	}
	return r.KVs
}

// TestRecover: two of three nodes are lost for good. The third continues alone with all
// data, others join it, and the lost ones can't come back. Before that, the recovery is
// interrupted at each step.
func TestRecover(t *testing.T) { virtual.Test(t, testRecover) }

func testRecover(t *testing.T) {
	c := newTestCluster(t, 3, 2, DurabilityOS)
	c.awaitAll()
	c.load(0, 200)
	c.sameEverywhere()
	want := len(c.all(1))
	for i := range c.nodes {
		c.stop(i)
	}
	dir := c.configs[1].Dir
	found, err := repair.ReadContents(dir)
	if err != nil || len(found.Shards) != 3 || len(found.Missing) != 0 || found.Name != "n2" {
		t.Fatalf("survey: %+v, %v", found, err)
	}
	killed := errors.New("killed")
	for _, end := range []string{"begin", "log", "engine", "finish"} {
		_, err := repair.RecoverFS(vfs.Default, dir, func(step string) error {
			if step == end {
				return killed
			}
			return nil
		})
		if !errors.Is(err, killed) {
			t.Fatalf("ended before %s: %v", end, err)
		}
		if end == "begin" {
			continue // it could still start as before
		}
		_, err = Start(c.configs[1])
		if err == nil || !strings.Contains(err.Error(), "recover again") {
			t.Fatalf("ended before %s, it starts: %v", end, err)
		}
	}
	after, err := repair.Recover(dir)
	if err != nil || after.Cluster == found.Cluster || after.Cluster == 0 {
		t.Fatalf("recover: %+v, %v", after, err)
	}
	if problems, err := repair.Check(dir, nil); err != nil || len(problems) > 0 {
		t.Fatalf("check: %v, %v", problems, err)
	}
	c.start(1)
	c.awaitReady(1)
	if got := len(c.all(1)); got != want {
		t.Errorf("%d keys are left of %d", got, want)
	}
	c.load(1, 50)
	c.start(0) // with the old directory
	c.await("the refusal of an old node", func() error {
		list := c.nodes[0].membership.refusals()
		if len(list) == 0 || strings.Contains(fmt.Sprint(list), "whose members") {
			return fmt.Errorf("nobody refuses it, or by the old members: %q", list)
		}
		return nil
	})
	c.stop(0)
	for _, i := range []int{0, 2} {
		if err := os.RemoveAll(c.configs[i].Dir); err != nil {
			t.Fatal(err)
		}
		c.configs[i].Cluster = Cluster{Replicas: 3, Join: []string{c.configs[1].Listen}}
		c.start(i)
		c.awaitReady(i)
	}
	c.awaitCopies(3)
	c.load(2, 50)
	c.sameEverywhere()
	c.checkStopped()
}

// TestRecoverWithoutAllShards: the remaining node has no copy of some shards. They
// start empty, and so does one of which it has only leftover data.
func TestRecoverWithoutAllShards(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRecoverWithoutAllShards)
}

func testRecoverWithoutAllShards(t *testing.T) {
	c := newClusterOf(t, 5, Cluster{Shards: 5, Replicas: 3}, Config{Durability: DurabilityOS})
	c.awaitAll()
	c.load(0, 100)
	before := c.all(0)
	for i := range c.nodes {
		c.stop(i)
	}
	_, err := repair.Recover(c.configs[3].Dir)
	if err == nil || !strings.Contains(err.Error(), "shard 0") {
		t.Errorf("without the system shard: %v", err)
	}
	unlist(t, c.configs[0].Dir, 1, 1, false)
	found, err := repair.Recover(c.configs[0].Dir)
	if err != nil || len(found.Missing) != 3 || len(found.Shards) != 3 {
		t.Fatalf("recover: %+v, %v", found, err)
	}
	c.start(0)
	c.awaitReady(0)
	left := map[string]bool{}
	for _, pair := range c.all(0) {
		left[string(pair.Key)] = true
	}
	for _, pair := range before {
		lost := slices.ContainsFunc(found.Missing, func(s placement.Shard) bool {
			return s.Range.Contains(pair.Key)
		})
		if there := left[string(pair.Key)]; there == lost {
			t.Errorf("%q: it is there: %v, its shard is lost: %v", pair.Key, there, lost)
		}
	}
	c.load(0, 100)
	c.nodes, c.configs = c.nodes[:1], c.configs[:1]
	c.checkStopped()
}

// TestRecoverRemovedCopy: a shard goes from two copies to one, whose disk is lost before it has
// confirmed the removal. The removed copy is all that is left, and both kinds of recovery use it.
func TestRecoverRemovedCopy(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"alone", "in its cluster"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			c := newTestCluster(t, 2, 1, DurabilityOS)
			c.awaitAll()
			c.load(0, 20)
			before := c.all(0)
			c.awaitApplied()
			c.stop(1)
			c.stop(0)
			dir := c.configs[0].Dir
			unlist(t, dir, 0, 1, true)
			unlist(t, dir, 1, 1, true)
			if how == "alone" {
				found, err := repair.Recover(dir)
				if err != nil || len(found.Missing) > 0 || !found.Shards[1].Removed {
					t.Fatalf("recover: %+v, %v", found, err)
				}
				c.nodes, c.configs = c.nodes[:1], c.configs[:1]
				c.start(0)
			} else {
				loss := repair.Loss{Nodes: []string{"n2"}}
				found, err := repair.FindOrphans(dir, loss)
				offered := found.Orphans
				if err != nil || len(offered) != 2 || !offered[1].Moved || offered[1].Chosen {
					t.Fatalf("offered: %+v, %v", offered, err)
				}
				loss.Shards = []kv.ShardID{0, 1}
				c.recoverShards(0, loss)
				if err := os.RemoveAll(c.configs[1].Dir); err != nil {
					t.Fatal(err)
				}
				c.start(1)
			}
			c.awaitKeys(0, before)
			c.awaitAll()
			c.load(0, 20)
			c.checkStopped()
		})
	}
}

// unlist takes a stopped node's copy of a shard out of its descriptor. If it votes, it is one that
// has applied its removal and waits for the confirmation. Otherwise it is leftover data.
func unlist(t *testing.T, dir string, shard kv.ShardID, node kv.NodeID, votes bool) {
	t.Helper()
	changeEngine(t, dir, func(e engine.Engine, b engine.Batch) error {
		stored, _, err := replica.Stored(e, shard)
		if err != nil {
			return err
		}
		own, _ := stored.On(node)
		next := stored.Without(own.ID)
		key := keyspace.MetaKey(nil, shard, keyspace.KindDescriptor)
		if votes {
			record := binary.AppendUvarint(nil, uint64(own.ID))
			record = binary.AppendUvarint(record, uint64(own.Incarnation))
			err = b.Set(keyspace.NodeShardKey(keyspace.KindRemoved, shard), record)
		}
		return errors.Join(err, b.Set(key, next.Encode()))
	})
}

// changeEngine commits a batch to the engine of a stopped node.
func changeEngine(t testing.TB, dir string, change func(engine.Engine, engine.Batch) error) {
	t.Helper()
	desc, err := datadir.ReadDescription(vfs.Default, dir)
	if err != nil {
		t.Fatal(err)
	}
	d := &datadir.Dir{Path: dir, FS: vfs.Default, Desc: *desc}
	err = d.WithEngine(engine.Options{}, func(e engine.Engine) error {
		b := e.NewBatch()
		return errors.Join(change(e, b), b.Commit())
	})
	if err != nil {
		t.Fatal(err)
	}
}

// The only shard of keys numbers its writes itself. Its copy that is left has missed some, whose
// revisions clients have seen: no other write gets them.
func TestRecoveryUsesNoRevisionAgain(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"alone", "in its cluster"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			c := newTestCluster(t, 3, 1, DurabilityOS)
			c.awaitAll()
			c.put(0, "kept", "")
			before := c.all(0)
			c.awaitApplied()
			c.stop(0)
			c.await("a write without the first node", func() error {
				_, err := kv.Put(t.Context(), c.nodes[1], kv.PutRequest{Key: []byte("lost")})
				return err
			})
			seen := c.put(1, "lost", "")
			c.stop(1)
			c.stop(2)
			if how == "alone" {
				if _, err := repair.Recover(c.configs[0].Dir); err != nil {
					t.Fatal(err)
				}
				c.start(0)
			} else {
				c.recoverShards(0, repair.Loss{Nodes: []string{"n2", "n3"}})
			}
			c.nodes, c.configs = c.nodes[:1], c.configs[:1]
			c.awaitKeys(0, before)
			if next := c.put(0, "new", ""); next <= seen {
				t.Errorf("a write gets the revision %v, and clients have seen %v", next, seen)
			}
			c.checkStopped()
		})
	}
}
