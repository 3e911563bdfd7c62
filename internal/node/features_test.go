package node

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// oldFormats are what the release before the previous one tells its peers.
var oldFormats = wire.Formats{Min: 1, Max: feature.FormatMin - 1}

const oldRemedy = "or stop all nodes, and start all with " + feature.CurrentRelease

func TestOldReleaseCanNotJoin(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t, 1, 1, DurabilityMemory)
	c.awaitAll()
	opts := transport.Options{Self: wire.Node{Name: "n2", Peer: freeAddr(t)}, Formats: oldFormats}
	_, err := transport.AskToJoin(t.Context(), opts, c.configs[0].Listen, false)
	if !strings.Contains(fmt.Sprint(err), oldRemedy) {
		t.Error(err)
	}
}

// The previous release is a peer until a restore has used a feature that it lacks.
func TestNewFormatBarsPreviousRelease(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	c := newTestCluster(t, 2, 1, DurabilityOS)
	c.awaitAll()
	peer := c.nodes[1].membership.state()
	hello := &wire.Hello{
		Cluster: peer.Cluster, Node: peer.Self, Formats: wire.Formats{Max: feature.FormatMin},
	}
	if err := (handler{c.nodes[0]}).Hello(hello); err != nil || c.format(0) != feature.FormatMin {
		t.Fatalf("format %d: %v", c.format(0), err)
	}
	if err := c.nodes[0].dir.RaiseFormat(feature.FormatHistories); err != nil {
		t.Fatal(err)
	}
	err := (handler{c.nodes[0]}).Hello(hello)
	if !strings.Contains(fmt.Sprint(err), "upgrade it to "+feature.CurrentRelease) {
		t.Error(err)
	}
}

// One node of an old cluster gets this release. Its directory stays as it is while the other runs.
func TestOldDirectoryWaitsBesideOldRelease(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	c := newTestCluster(t, 2, 1, DurabilityOS)
	c.awaitAll()
	c.put(0, "key", "kept")
	first, second := c.nodes[0].self, c.nodes[1].membership.state()
	c.stop(0)
	c.stop(1)
	err := datadir.WithLock(vfs.Default, c.configs[0].Dir, func(d *datadir.Dir) error {
		d.Desc.Format = 1
		return d.WriteDescription()
	})
	if err != nil {
		t.Fatal(err)
	}
	old, err := transport.Listen(transport.Options{
		Cluster: second.Cluster, Self: second.Self, Listen: c.configs[1].Listen,
		Formats: oldFormats, Handler: deafHandler{}, Logger: c.configs[1].Logger,
	})
	if err != nil {
		t.Fatal(err)
	}
	old.SetPeers([]wire.Node{first})

	c.start(0)
	c.await("the remedy in the status", func() error {
		if waiting := c.status(0).Waiting; !strings.Contains(waiting, oldRemedy) {
			return errors.New(waiting)
		}
		return nil
	})
	c.stop(0)
	if got := c.format(0); got != 1 {
		t.Errorf("beside the old release, the directory has got format %d", got)
	}

	if err := old.Close(); err != nil {
		t.Fatal(err)
	}
	c.start(0)
	c.start(1)
	c.awaitAll()
	if c.get(0, "key") != "kept" || c.format(0) != feature.FormatMin {
		t.Errorf("after the upgrade, the directory has format %d", c.format(0))
	}
}

// deafHandler admits every peer, and takes no notice of it.
type deafHandler struct{ transport.Handler }

func (deafHandler) Hello(*wire.Hello) error           { return nil }
func (deafHandler) Recovered(kv.NodeID) string        { return "" }
func (deafHandler) Receive(kv.NodeID, []wire.Message) {}
func (deafHandler) Unreachable(kv.NodeID)             {}

// format returns the format of a node's directory.
func (c *testCluster) format(i int) int {
	c.t.Helper()
	desc, err := datadir.ReadDescription(vfs.Default, c.configs[i].Dir)
	if err != nil {
		c.t.Fatal(err)
	}
	return desc.Format
}
