package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// restartAs restarts a node with a name, and waits until its directory has that.
func (c *testCluster) restartAs(i int, name string) {
	c.t.Helper()
	c.stop(i)
	c.configs[i].Name = name
	c.start(i)
	c.awaitReady(i)
	c.await("the directory to have the name "+name, func() error {
		desc, err := datadir.ReadDescription(vfs.Default, c.configs[i].Dir)
		if err == nil && desc.Name != name {
			err = errors.New("it has " + desc.Name)
		}
		return err
	})
}

// awaitNames waits until all running nodes list these names, in the order of the IDs, and have
// stored a map.
func (c *testCluster) awaitNames(want ...string) {
	c.t.Helper()
	c.await(fmt.Sprint("the names ", want), func() error {
		for i, n := range c.nodes {
			if n == nil {
				continue
			}
			m, err := lifecycle.KeptMap(n.engine)
			desc, err2 := datadir.ReadDescription(vfs.Default, c.configs[i].Dir)
			if err != nil || err2 != nil || m == nil || desc.Node == 0 {
				return errors.Join(err, err2, errors.New(n.cfg.Name+" has stored no map"))
			}
			var listed, stored []string
			for _, node := range c.status(i).Nodes {
				listed = append(listed, node.Name)
			}
			for _, node := range nodesOf(m, Cluster{}) {
				stored = append(stored, node.Name)
			}
			if !slices.Equal(listed, want) || !slices.Equal(stored, want) {
				return fmt.Errorf("%s lists %v, and has stored %v", n.cfg.Name, listed, stored)
			}
		}
		return nil
	})
}

// relist changes a name in the members of a configuration.
func relist(cfg *Config, from, to string) {
	cfg.Cluster.Members = slices.Clone(cfg.Cluster.Members)
	at := slices.IndexFunc(cfg.Cluster.Members, func(m Member) bool { return m.Name == from })
	cfg.Cluster.Members[at].Name = to
}

// TestRename: founders keep their IDs with names that sort differently, whichever name the
// members of their configuration have. The new name brings a lost node back, and the old one
// is free.
func TestRename(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for _, relisted := range []bool{false, true} {
		virtual.Run(t, fmt.Sprint("relisted=", relisted), func(t *testing.T) {
			c := newTestCluster(t, 3, 2, DurabilityOS)
			c.awaitAll()
			c.load(0, 20)
			before := c.nodes[0].self
			if relisted {
				relist(&c.configs[0], "n1", "z")
			}
			c.restartAs(0, "z")
			c.awaitNames("z", "n2", "n3")
			c.restartAs(0, "y")
			c.restartAs(0, "y")
			c.restartAs(2, "a")
			c.awaitNames("y", "n2", "a")
			now := c.nodes[0].self
			if now.ID != before.ID || now.Incarnation != before.Incarnation {
				t.Errorf("%+v has become %+v", before, now)
			}

			c.stop(2)
			if err := os.RemoveAll(c.configs[2].Dir); err != nil {
				t.Fatal(err)
			}
			c.configs[2].Cluster = Cluster{Join: []string{c.configs[1].Listen}}
			c.start(2)
			c.awaitAll()
			fresh := c.configs[2]
			fresh.Name, fresh.Dir, fresh.Listen = "n1", fresh.Dir+"-new", freeAddr(t)
			c.configs, c.nodes = append(c.configs, fresh), append(c.nodes, nil)
			c.start(3)
			c.awaitReady(3)
			c.awaitNames("y", "n2", "a", "n1")
			c.restartAs(3, "late")
			c.awaitNames("y", "n2", "a", "late")
			c.load(3, 20)
			c.checkStopped()
		})
	}
}

// TestRenameSingleNode: it keeps its data, still refuses to serve the clients of another
// cluster, and is recovered with its new name.
func TestRenameSingleNode(t *testing.T) { virtual.Test(t, testRenameSingleNode) }

func testRenameSingleNode(t *testing.T) {
	c, other := newTestCluster(t, 1, 1, DurabilityOS), newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitReady(0)
	other.awaitReady(0)
	c.put(0, "a", "1")
	c.stop(0)
	c.configs[0].Cluster.Members = nil
	joins := c.configs[0]
	joins.Name, joins.Cluster.Join = "one", []string{other.configs[0].Listen}
	refused(t, joins, kv.ErrInvalid, "belongs to another cluster")

	c.restartAs(0, "one")
	c.awaitNames("one")
	c.stop(0)
	n, err := Start(joins)
	if err == nil { // the answer was late
		err = errors.Join(errors.New(awaitFailure(t, n)), n.Stop(t.Context()))
	}
	if !strings.Contains(err.Error(), "holds a cluster of its own") {
		t.Errorf("told to join another cluster: %v", err)
	}
	if found, err := repair.Recover(c.configs[0].Dir); err != nil || found.Name != "one" {
		t.Fatalf("recover: %+v, %v", found, err)
	}
	c.restartAs(0, "two")
	c.awaitNames("two")
	if got := c.get(0, "a"); got != "1" {
		t.Errorf("a is %q", got)
	}
	c.checkStopped()
}

// TestRenameRefusesWrongTurns: the directory of another member, and a copy of one.
func TestRenameRefusesWrongTurns(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRenameRefusesWrongTurns)
}

func testRenameRefusesWrongTurns(t *testing.T) {
	c := planCluster(t, 3, Cluster{}, Config{Durability: DurabilityOS})
	c.start(2)
	c.stop(2)
	early := c.configs[2]
	early.Name = "n9"
	refused(t, early, kv.ErrInvalid, "once it has run in its cluster")

	for i := range c.nodes {
		c.start(i)
	}
	c.awaitAll()
	c.stop(1)
	c.stop(2)
	mixed := c.configs[1]
	mixed.Dir = c.configs[2].Dir
	refused(t, mixed, kv.ErrInvalid, `the node "n3", not to "n2". That is another member`)
	c.start(2)
	c.restartAs(1, "b")
	c.awaitNames("n1", "b", "n3")
	c.stop(1)
	c.stop(2)
	mixed.Name = "b"
	refused(t, mixed, kv.ErrInvalid, `the node "n3", not to "b". That is another member`)

	copied := c.configs[2]
	copied.Name, copied.Dir, copied.Listen = "n4", t.TempDir(), freeAddr(t)
	if err := os.CopyFS(copied.Dir, os.DirFS(c.configs[2].Dir)); err != nil {
		t.Fatal(err)
	}
	refused(t, copied, kv.ErrInvalid, "If this is a copy of its directory")
	c.start(1)
	c.start(2)
	c.awaitAll()
	refused(t, copied, kv.ErrInvalid, "so this is a copy of its directory")
}

// TestRenameToNameTakenMeanwhile: the directory does not know the member whose name the node
// is started with. The node stops, and the cluster keeps its name.
func TestRenameToNameTakenMeanwhile(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRenameToNameTakenMeanwhile)
}

func testRenameToNameTakenMeanwhile(t *testing.T) {
	c := newTestCluster(t, 3, 1, DurabilityOS)
	c.awaitAll()
	c.restartAs(0, "a")
	c.awaitNames("a", "n2", "n3")
	c.stop(2)
	c.awaitReady(c.join("n4"))
	c.stop(3)
	mixed := c.configs[2]
	mixed.Name = "n4"
	n := c.startBeside(mixed)
	const want = `belongs to the node "n3", not to "n4". That is another member: n3 was not ` +
		"renamed. To run n4, set --data to the directory of n4. To run n3, set --name to n3, " +
		"or to a new name that no member has"
	if text := awaitFailure(t, n); !strings.Contains(text, want) {
		t.Errorf("it ends with %q", text)
	}
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := c.status(0).Nodes[2]; got.Name != "n3" || got.Peer != c.configs[2].Listen {
		t.Errorf("n3 has become %+v", got)
	}
	refused(t, mixed, kv.ErrInvalid, want)
	c.start(2)
	c.start(3)
	c.awaitAll()
	c.awaitNames("a", "n2", "n3", "n4")
}

// TestRenameIsInterrupted: a node that was killed while it was renamed starts with either name.
func TestRenameIsInterrupted(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	steps := map[string]func(c *testCluster){
		"after the map has changed": func(c *testCluster) {
			c.stop(0)
			c.await("a change of the map", func() error {
				return c.nodes[1].changeMap(c.t.Context(),
					func(m *placement.Map) (placement.Map, error) {
						return m.Rename(1, "z", m.Node(1).Peer)
					})
			})
		},
		"before node.json has the ID": func(c *testCluster) {
			first := c.stoppedDirectory(0)
			c.restartAs(0, "z")
			c.stop(0)
			d := c.stoppedDirectory(0)
			err := d.WithEngine(engine.Options{Logger: slog.New(slog.DiscardHandler)},
				func(e engine.Engine) error {
					id, _, err := member.LoadIdentity(e)
					id.Name = "n1"
					return errors.Join(err, member.WriteIdentity(e, id))
				})
			if err := errors.Join(err, first.WriteDescription()); err != nil {
				c.t.Fatal(err)
			}
		},
		"before node.json is written": func(c *testCluster) {
			c.restartAs(0, "z")
			c.stop(0)
			d := c.stoppedDirectory(0)
			d.Desc.Name = "n1"
			if err := d.WriteDescription(); err != nil {
				c.t.Fatal(err)
			}
			if problems, err := repair.Check(d.Path, nil); err != nil || len(problems) > 0 {
				c.t.Errorf("check: %v, %v", problems, err)
			}
		},
	}
	for step, interrupt := range steps {
		for _, name := range []string{"n1", "z"} {
			virtual.Run(t, step+", as "+name, func(t *testing.T) {
				c := newTestCluster(t, 3, 1, DurabilityOS)
				c.awaitAll()
				interrupt(c)
				c.restartAs(0, name)
				c.awaitNames(name, "n2", "n3")
				c.checkStopped()
			})
		}
	}
}

// stoppedDirectory returns the directory of a stopped node, not locked.
func (c *testCluster) stoppedDirectory(i int) *datadir.Dir {
	c.t.Helper()
	desc, err := datadir.ReadDescription(vfs.Default, c.configs[i].Dir)
	if err != nil {
		c.t.Fatal(err)
	}
	return &datadir.Dir{Path: c.configs[i].Dir, FS: vfs.Default, Desc: *desc}
}

func TestFirstName(t *testing.T) {
	three := Cluster{Members: []Member{{Name: "c"}, {Name: "a.1"}, {Name: "nodes"}}}
	one := Cluster{Members: []Member{{Name: "b"}}, SplitAt: [][]byte{[]byte(`", x`)}}
	for _, c := range []struct {
		created Cluster
		id      kv.NodeID
		want    string
	}{
		{three, 1, "a.1"},
		{three, 3, "nodes"},
		{three, 0, "now"}, // it was never renamed
		{three, 4, "now"}, // it has joined, with the members of the founders
		{one, 1, "b"},
		{one, 5, "b"},
	} {
		d := datadir.Description{Name: "now", Shape: c.created.shape(), Node: c.id}
		if got := d.FirstName(); got != c.want {
			t.Errorf("%s, ID %d: %q, want %q", d.Shape, c.id, got, c.want)
		}
	}
}
