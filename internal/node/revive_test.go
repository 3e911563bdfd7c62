package node

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// recoverShards stops a node, recovers shards there, and starts it again.
func (c *testCluster) recoverShards(i int, loss repair.Loss) (recovered []kv.ShardID) {
	c.t.Helper()
	c.stop(i)
	dir := c.configs[i].Dir
	planned, err := repair.FindOrphans(dir, loss)
	if err != nil {
		c.t.Fatal(err)
	}
	found, err := repair.RecoverShards(dir, loss)
	if err != nil || !reflect.DeepEqual(found, planned) {
		c.t.Fatalf("recovered %+v, %v; planned %+v", found, err, planned)
	}
	if problems, err := repair.Check(dir, nil); err != nil || len(problems) > 0 {
		c.t.Fatalf("check: %v, %v", problems, err)
	}
	c.start(i)
	for _, s := range found.Orphans {
		if s.Chosen {
			recovered = append(recovered, s.ID)
		}
	}
	return recovered
}

// awaitKeys waits until a node reads exactly these keys.
func (c *testCluster) awaitKeys(i int, want []kv.KeyValue) {
	c.t.Helper()
	c.await("all keys", func() error {
		got, err := c.nodes[i].Range(c.t.Context(), kv.RangeRequest{})
		if err == nil && !reflect.DeepEqual(got.KVs, want) {
			err = fmt.Errorf("%d keys differ from the %d before", len(got.KVs), len(want))
		}
		return err
	})
}

// awaitApplied waits until no replica is behind its leader.
func (c *testCluster) awaitApplied() {
	c.t.Helper()
	c.await("all replicas to catch up", func() error {
		applied := map[kv.ShardID]uint64{}
		for _, n := range c.nodes {
			if n == nil {
				continue
			}
			st, err := n.Status(c.t.Context())
			if err != nil {
				return err
			}
			for _, s := range st.Shards {
				if other, ok := applied[s.ID]; ok && other != s.Applied {
					return fmt.Errorf("%v is at %d and %d", s.ID, other, s.Applied)
				}
				applied[s.ID] = s.Applied
			}
		}
		return nil
	})
}

// awaitDeclaredLost waits until a node's status says that of exactly these nodes.
func (c *testCluster) awaitDeclaredLost(i int, want ...string) {
	c.t.Helper()
	c.await(fmt.Sprint("the lost nodes ", want), func() error {
		var got []string
		for _, n := range c.status(i).Nodes {
			if n.DeclaredLost {
				got = append(got, n.Name)
			}
			if n.DeclaredLost && !n.Connected && n.Directory == 0 {
				return fmt.Errorf("it does not tell which directory of %s is lost", n.Name)
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("they are %v", got)
		}
		return nil
	})
}

// TestRecoverShards: two of five nodes are lost, and with them the majority of the system
// shard and of two others. No node has all keys, and yet none is lost.
func TestRecoverShards(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRecoverShards)
}

func testRecoverShards(t *testing.T) {
	c := newClusterOf(t, 5, Cluster{Shards: 5, Replicas: 3}, Config{Durability: DurabilityOS})
	c.awaitAll()
	c.load(0, 100)
	last := c.put(0, "last", "")
	before := c.all(0)
	c.awaitApplied()
	c.stop(0)
	c.stop(1)
	loss := repair.Loss{Nodes: []string{"n1", "n2"}}
	for i, want := range map[int]string{2: "[s0 s1]", 3: "[]", 4: "[s5]"} {
		if got := fmt.Sprint(c.recoverShards(i, loss)); got != want {
			t.Errorf("n%d recovers %s, want %s", i+1, got, want)
		}
	}
	c.awaitKeys(3, before)
	c.awaitDeclaredLost(2, "n1", "n2")
	c.awaitFinding(verdict.NodeLost)
	if rev := c.put(3, "last", ""); rev <= last {
		t.Errorf("revision %d follows %d", rev, last)
	}
	if again := c.recoverShards(2, loss); len(again) > 0 {
		t.Errorf("%v are recovered again", again)
	}
	for _, i := range []int{0, 1} { // together they would elect leaders of their own
		c.start(i)
		if text := awaitFailure(t, c.nodes[i]); text != lifecycle.ErrDropped.Error() {
			t.Errorf("n%d ends with %q", i+1, text)
		}
		c.stop(i)
	}
	for _, i := range []int{0, 1} {
		if err := os.RemoveAll(c.configs[i].Dir); err != nil {
			t.Fatal(err)
		}
		c.start(i)
	}
	c.awaitAll()
	c.awaitCopies(3)
	c.awaitDeclaredLost(2)
	c.awaitEndOf(verdict.NodeLost)
	c.load(1, 50)
	c.checkStopped()
}

// TestRecoverOneOfTwoCopies: three of five copies are lost. The operator chooses one of
// the others, which replaces the second. Then the lost nodes can be removed.
func TestRecoverOneOfTwoCopies(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRecoverOneOfTwoCopies)
}

func testRecoverOneOfTwoCopies(t *testing.T) {
	c := newClusterOf(t, 4, Cluster{Shards: 1, Replicas: 5}, Config{Durability: DurabilityOS})
	c.awaitAll()
	c.awaitReady(c.join("n5"))
	c.awaitCopies(5)
	c.load(0, 50)
	before := c.all(0)
	c.awaitApplied()
	for i := range 3 {
		c.stop(i)
	}
	loss := repair.Loss{Nodes: []string{"n1", "n2", "n3"}}
	if got := c.recoverShards(3, loss); len(got) > 0 {
		t.Fatalf("%v are recovered without a choice", got)
	}
	loss.Shards = []kv.ShardID{0, 1}
	c.recoverShards(3, loss)
	c.await("n5 to have new replicas", func() error {
		st, err := c.nodes[4].Status(t.Context())
		isOld := func(s kv.ShardStatus) bool { return s.Replica <= 5 || s.Joining }
		if err == nil && (len(st.Shards) != 2 || slices.ContainsFunc(st.Shards, isOld)) {
			err = fmt.Errorf("it has %+v", st.Shards)
		}
		return err
	})
	c.awaitKeys(4, before)
	c.awaitFinding(verdict.NodeLost)
	for id := range kv.NodeID(3) {
		if err := c.nodes[3].RemoveNode(t.Context(), id+1); err != nil {
			t.Fatal(err)
		}
	}
	c.await("the lost nodes to be gone", func() error {
		if m := c.nodes[4].shards.Map(); !m.IsGone(1) || !m.IsGone(2) || !m.IsGone(3) {
			return fmt.Errorf("%+v", m.Nodes)
		}
		return nil
	})
	c.awaitCopies(2)
	c.awaitEndOf(verdict.NodeLost)
	c.load(4, 20)
	c.checkStopped()
}

// TestRecoverRefusesWrongTurns: a shard that has its majority is never recovered.
func TestRecoverRefusesWrongTurns(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.load(0, 5)
	c.stop(0)
	for want, loss := range map[string]repair.Loss{
		"shard 1 has a majority": {Nodes: []string{"n2"}, Shards: []kv.ShardID{1}},
		`has no node "n7"`:       {Nodes: []string{"n2", "n7"}},
		"1 is not lost: this":    {Nodes: []string{"1", "2"}},
		"n1 is not lost":         {Nodes: []string{"n1", "n2"}},
	} {
		_, err := repair.RecoverShards(c.configs[0].Dir, loss)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want %q", loss, err, want)
		}
	}
}

// TestRecoverLeavesReplacedCopies: a node was replaced while it was down, and nobody is left
// to tell it. Its old copies must not take the place of the current ones.
func TestRecoverLeavesReplacedCopies(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRecoverLeavesReplacedCopies)
}

func testRecoverLeavesReplacedCopies(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.awaitReady(c.join("n4"))
	c.load(0, 5)
	c.awaitApplied()
	c.stop(2)
	for _, shard := range []kv.ShardID{0, 1} {
		c.await("a move", func() error {
			_, err := c.nodes[0].MoveShard(t.Context(), kv.ShardMove{Shard: shard, From: 3, To: 4})
			return err
		})
	}
	c.await("n4 to have n3's copies", func() error {
		st, err := c.nodes[3].Status(t.Context())
		if err == nil && (len(st.Shards) != 2 || st.Shards[0].Joining || st.Shards[1].Joining) {
			err = fmt.Errorf("%+v", st.Shards)
		}
		return err
	})
	c.stop(0)
	c.stop(1)
	c.start(2)
	c.await("n3 to store the map", func() error {
		m, err := lifecycle.KeptMap(c.nodes[2].engine)
		if err == nil && (m == nil || m.HasReplica(3)) {
			err = fmt.Errorf("it has %v", m)
		}
		return err
	})
	if got := c.recoverShards(2, repair.Loss{Nodes: []string{"n1", "n2"}}); len(got) > 0 {
		t.Errorf("n3 recovers %v", got)
	}
}

// TestRecoverRefusesUnmetDirectory: n1 got another directory while n5 was down. After a recovery
// on n5 that directory stops, although n5 has never met it. A new one takes its place.
func TestRecoverRefusesUnmetDirectory(t *testing.T) {
	virtual.Test(t, testRecoverRefusesUnmetDirectory)
}

func testRecoverRefusesUnmetDirectory(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newClusterOf(t, 5, Cluster{Shards: 1, Replicas: 5}, Config{Durability: DurabilityOS})
	replaceFirst := func() {
		c.stop(0)
		if err := os.RemoveAll(c.configs[0].Dir); err != nil {
			t.Fatal(err)
		}
		c.start(0)
		c.awaitReady(0)
	}
	c.awaitAll()
	c.load(0, 5)
	before := c.all(0)
	c.awaitApplied()
	c.stop(4)
	replaceFirst()
	for i := range c.nodes {
		c.stop(i)
	}
	c.recoverShards(4, repair.Loss{Nodes: []string{"n1", "n2", "n3", "n4"}})
	c.start(0)
	if text := awaitFailure(t, c.nodes[0]); text != lifecycle.ErrDropped.Error() {
		t.Errorf("n1 ends with %q", text)
	}
	replaceFirst()
	c.stop(0)
	c.start(0) // with copies of the recovered shards
	c.awaitReady(0)
	c.awaitKeys(0, before)
}
