package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// setAside stops a node and sets its directory aside.
func (c *testCluster) setAside(i int) string {
	c.t.Helper()
	c.stop(i)
	to, err := repair.SetAside(c.configs[i].Dir)
	if err != nil {
		c.t.Fatal(err)
	}
	return to
}

// copiesOn returns the copies that a node should have, as the shards' leaders report.
func (c *testCluster) copiesOn(id kv.NodeID) map[kv.ShardID]repair.Copy {
	c.t.Helper()
	copies := map[kv.ShardID]repair.Copy{}
	for i, n := range c.nodes {
		if n == nil {
			continue
		}
		for _, s := range c.status(i).Shards {
			if s.Leader != n.membership.self.ID || s.Replicas == nil {
				continue
			}
			var held repair.Copy
			for _, r := range s.Replicas {
				if r.Node == id {
					held.Replica, held.Acknowledged = r.ID, r.Match
				}
			}
			copies[s.ID] = held
		}
	}
	return copies
}

func (c *testCluster) awaitRole(i int, role wire.Role) {
	c.t.Helper()
	c.await("a role", func() error {
		if got := c.nodes[i].membership.role(); got != role {
			return fmt.Errorf("n%d is a %s", i+1, roleName(got))
		}
		return nil
	})
}

// TestLastButOneCopyComesBack sets two of three directories aside, as people do by
// hand: nothing can be written. With the second directory put back there are two
// copies, and the third node gets its own from them.
func TestLastButOneCopyComesBack(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testLastButOneCopyComesBack)
}

func testLastButOneCopyComesBack(t *testing.T) {
	c := newTestCluster(t, 3, 2, DurabilityOS)
	c.awaitAll()
	c.load(0, 50)
	third := c.setAside(2)
	second := c.setAside(1)
	c.start(2)
	c.start(1)
	c.awaitRole(2, wire.RoleReplacement)
	c.awaitRole(1, wire.RoleReplacement)
	c.stop(1)
	dir, instead, err := repair.PutBack(second, c.copiesOn(2))
	if err != nil || dir != c.configs[1].Dir || instead == "" {
		t.Fatalf("%s, %s, %v", dir, instead, err)
	}
	c.start(1)
	c.awaitAll()
	c.load(1, 50)
	c.sameEverywhere()
	for s := kv.SystemShard; s <= 2; s++ {
		if self := c.replicaOn(0, s, 2); self.ID > 3 || self.Incarnation != 0 {
			t.Errorf("shard %v: n2 has the replica %+v, want its first", s, self)
		}
	}

	// The third node has a copy in its new directory now, so the old one is of no use.
	c.stop(2)
	c.await("the others to lead, and to refuse it", func() error {
		_, _, err := repair.PutBack(third, c.copiesOn(3))
		if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "have replaced all") {
			return fmt.Errorf("put back: %w", err)
		}
		return nil
	})
	c.start(2)
	c.awaitReady(2)
	c.checkStopped()
}

// TestPartOfADirectoryComesBack has four nodes and shards on three of them each. While
// n1 is down, n3's directory is set aside and a new one started: shards with a majority
// replace their copy on n3, the others need it. Once put back, the old directory
// provides these copies.
func TestPartOfADirectoryComesBack(t *testing.T) { virtual.Test(t, testPartOfADirectoryComesBack) }

func testPartOfADirectoryComesBack(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := newClusterOf(t, 4, Cluster{Shards: 4, Replicas: 3}, Config{Durability: DurabilityOS})
	c.awaitAll()
	c.load(0, 100)
	c.stop(0)
	aside := c.setAside(2)
	c.start(2)
	c.awaitRole(2, wire.RoleReplacement)
	replaced := 0
	c.await("a copy to be replaced", func() error {
		for _, held := range c.copiesOn(3) {
			if held.Replica > 3 {
				replaced++
			}
		}
		if replaced == 0 {
			return errors.New("none is")
		}
		return nil
	})
	c.stop(2)
	c.await("the copies that are left to have leaders", func() error {
		if len(c.copiesOn(3)) < replaced {
			return errors.New("they have none")
		}
		return nil
	})
	if _, _, err := repair.PutBack(aside, c.copiesOn(3)); err != nil {
		t.Fatal(err)
	}
	c.start(2)
	c.await("all shards to have leaders without n1", func() error {
		_, err := c.nodes[1].Range(t.Context(), kv.RangeRequest{})
		return err
	})
	c.start(0)
	c.awaitAll()
	c.load(2, 100)
	c.checkStopped()
}

// TestTwoDirectoriesComeBack: only n3's directory knows the one that n2 had meanwhile, and it is
// set aside itself when n2's comes back. When it comes back too, n2 must go on.
func TestTwoDirectoriesComeBack(t *testing.T) { virtual.Test(t, testTwoDirectoriesComeBack) }

func testTwoDirectoriesComeBack(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	putBack := func(i int, aside string) {
		t.Helper()
		if _, _, err := repair.PutBack(aside, nil); err != nil {
			t.Fatal(err)
		}
		c.start(i)
	}
	c.awaitAll()
	c.load(0, 20)
	c.stop(0)
	second := c.setAside(1)
	c.start(1)
	c.awaitGreeting(2, 2, wire.RoleReplacement)
	c.stop(1)

	third := c.setAside(2)
	c.start(0)
	c.start(2)
	putBack(1, second)
	c.await("all to know of n2's return", func() error {
		if c.nodes[1].membership.identity().Returns {
			return errors.New("they don't")
		}
		return nil
	})
	c.setAside(2)
	putBack(2, third)
	c.awaitGreeting(2, 2, wire.RoleFounder)
	c.awaitAll()
	c.load(1, 20)
	c.checkStopped()
}

// awaitGreeting waits until the i'th node has accepted the greeting of a peer in a role.
func (c *testCluster) awaitGreeting(i int, from kv.NodeID, role wire.Role) {
	c.t.Helper()
	m := c.nodes[i].membership
	c.await(fmt.Sprintf("a greeting of %v as a %s", from, roleName(role)), func() error {
		if peer := m.state().peers[from]; peer.Role != role {
			return fmt.Errorf("the last one was %+v", peer)
		}
		return nil
	})
}

// TestPutBackRefuses: directories that were not set aside, or would replace needed
// data.
func TestPutBackRefuses(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitAll()
	dir := c.configs[0].Dir
	refused := func(from string, copies map[kv.ShardID]repair.Copy, want string) {
		t.Helper()
		if _, _, err := repair.PutBack(from, copies); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", from, err, want)
		}
	}
	refused(dir, nil, "is not the name of a directory that was set aside")
	if err := os.Mkdir(dir+".aside", 0o700); err != nil {
		t.Fatal(err)
	}
	refused(dir+".aside", nil, "in use by another process")
	c.stop(0)
	refused(dir+".aside", nil, "has no leader among the others")
	needed := repair.Copy{Needed: "needs 2 full copies"}
	refused(dir+".aside", map[kv.ShardID]repair.Copy{0: needed, 1: needed}, "needs 2 full copies")
	refused(dir+".aside", map[kv.ShardID]repair.Copy{0: {}, 1: {}}, "no node.json")
	c.start(0)
	c.awaitReady(0)
}

// Whatever shows that a directory lacks promises of its node keeps it from coming back.
func TestOldCopyDoesNotComeBack(t *testing.T) { virtual.Test(t, testOldCopyDoesNotComeBack) }

func testOldCopyDoesNotComeBack(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	dir, old := c.configs[2].Dir, c.copyOf(2)
	c.start(2)
	c.awaitAll()
	c.load(0, 20)
	c.awaitApplied()
	refused := func(aside string, copies map[kv.ShardID]repair.Copy, want string) {
		t.Helper()
		_, _, err := repair.PutBack(aside, copies)
		if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	}
	rename := func(from, to string) {
		t.Helper()
		if err := os.Rename(from, to); err != nil {
			t.Fatal(err)
		}
	}
	newer := c.setAside(2)
	rename(old, dir+".aside-2")
	refused(dir+".aside-2", nil, "is an old copy of "+newer)
	rename(newer, old)
	refused(dir+".aside-2", c.copiesOn(3), "lacks entries that the node has acknowledged")

	rename(dir+".aside-2", dir)
	c.start(2)
	c.awaitFailure(2, replica.ErrOldCopy, "miruvor rebuild")
	rename(dir, newer)
	refused(newer, nil, "as the node has found")

	if err := os.WriteFile(filepath.Join(old, datadir.DivergedFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	rename(old, dir+".aside-2")
	refused(dir+".aside-2", nil, "has another history")

	// Under new leaders the old copy catches up, and then it is none any more.
	rename(newer, dir)
	for i := range 2 {
		c.stop(i)
	}
	for i := range 3 {
		c.start(i)
	}
	c.awaitAll()
	c.awaitThat("the mark to go", func() bool { return !c.nodes[2].dir.IsOldCopy() })
}

func TestDirectoryWithoutReplicasComesBack(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	c := newTestCluster(t, 5, 1, DurabilityOS)
	c.awaitAll()
	spare := slices.IndexFunc(c.nodes, func(n *Node) bool {
		return len(n.shards.Map().ShardsOn(n.self.ID)) == 0
	})
	if _, _, err := repair.PutBack(c.setAside(spare), nil); err != nil {
		t.Fatal(err)
	}
	c.start(spare)
	c.awaitAll()
}
