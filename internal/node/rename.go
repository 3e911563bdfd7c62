package node

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// A node is renamed by a start with its directory and another name:
//
//  1. prepareRename refuses the start if it looks like a mistake. Nothing is changed.
//  2. The node runs, and writes the name into the cluster's map, which may refuse it.
//  3. It stores that map. From then on its ID does not depend on any name.
//  4. It writes the name into its identity, and last into node.json.
//
// After a crash at any step the node starts with either name, and the map follows.

// DefaultName is the name of a node that was given none. No node is renamed to it.
const DefaultName = "default"

// lists reports whether a member has a name.
func (cl Cluster) lists(name string) bool {
	return slices.ContainsFunc(cl.Members, func(m Member) bool { return m.Name == name })
}

// hasID reports whether the directory tells the node's ID, so that the members of the
// configuration need not have its name.
func (c Config) hasID() bool {
	if c.Durability == DurabilityMemory {
		return false
	}
	desc, _ := datadir.ReadDescription(c.hooks.fs, c.Dir) // a start reports the error
	return desc != nil && desc.Restored.IsFinished() && (desc.Node != 0 ||
		c.Cluster.lists(desc.Name))
}

// prepareRename checks a start with another name than the directory has, and changes nothing.
// In the result, the members have the names from which their IDs are derived.
func prepareRename(ctx context.Context, c Config) (Config, error) {
	if c.Durability == DurabilityMemory {
		return c, nil
	}
	desc, err := datadir.ReadDescription(c.hooks.fs, c.Dir)
	if err != nil || desc == nil || desc.Name == c.Name {
		return c, err
	}
	created := c.Cluster
	created.Members = slices.Clone(created.Members)
	for i, m := range created.Members {
		if m.Name == c.Name {
			created.Members[i].Name = desc.Name
		}
	}
	if desc.Node == 0 && created.shape() == desc.Shape {
		c.Cluster = created
	}
	if err := checkSettings(desc, c); err != nil {
		return c, err
	}
	return c, checkRename(ctx, c, desc.Name)
}

// checkRename reads the directory and asks other nodes, for lifecycle.Rename.Check.
func checkRename(ctx context.Context, c Config, from string) error {
	r := c.renameFrom(from)
	if c.Name == DefaultName {
		return r.Refuse("Start it with --name " + from)
	}
	ask := func(addresses []string) []*wire.Hello {
		hellos := make([]*wire.Hello, len(addresses))
		var asking sync.WaitGroup
		for i, address := range addresses {
			asking.Go(func() {
				if hello, err := askForCluster(ctx, c, address); err == nil {
					hellos[i] = &hello
				}
			})
		}
		asking.Wait()
		return hellos
	}
	return datadir.ReadStopped(c.Dir, func(_ *datadir.Dir, e engine.Reader, _ datadir.Logs) error {
		id, _, err := member.LoadIdentity(e)
		if err != nil {
			return err
		}
		m, err := repair.NewestMap(e)
		if err != nil {
			return err
		}
		return r.Check(id, nodesOf(&m, c.Cluster), ask)
	})
}

func (c Config) renameFrom(name string) lifecycle.Rename {
	others := slices.Clone(c.Cluster.Join)
	for _, m := range c.Cluster.Members {
		others = append(others, m.Peer)
	}
	return lifecycle.Rename{
		Dir: c.Dir, From: name, To: c.Name, Peer: c.AdvertisePeer, Others: others,
	}
}

// helloTimeout bounds askForCluster.
const helloTimeout = timing.Commit

// askForCluster returns the hello of the node at an address.
func askForCluster(ctx context.Context, c Config, address string) (wire.Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, c.Timers.Duration(helloTimeout))
	defer cancel()
	return transport.AskForCluster(ctx, c.askOptions(), address)
}

// announceName writes this node's name into the map, if that has another one. It stops the
// node if the name is taken, which its directory did not know.
func (k *mapKeeper) announceName(ctx context.Context) error {
	m := k.cluster.namedMap()
	isDone := func(m *placement.Map) bool {
		self := m.Node(k.self.ID)
		return self == nil ||
			self.Name == k.cfg.Name && !(m.IsFirst() && k.cfg.Cluster.lacksNames())
	}
	if isDone(&m) {
		return nil
	}
	err := k.cluster.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		if isDone(m) {
			return *m, nil
		}
		return m.Rename(k.self.ID, k.cfg.Name, m.Node(k.self.ID).Peer)
	})
	switch {
	case errors.Is(err, kv.ErrNodeExists):
		k.fail(k.cfg.renameFrom(m.Node(k.self.ID).Name).NameTaken())
	case err != nil && ctx.Err() == nil && err.Error() != k.nameWaitsFor:
		k.nameWaitsFor = err.Error()
		k.log.Warn("the cluster keeps the node's old name for now", "cause", err)
	}
	return err
}

// keepName writes the node's name into its directory, once a stored map has it.
func (k *mapKeeper) keepName(stored *placement.Node) error {
	if stored.Name != k.cfg.Name {
		return nil
	}
	var err error
	called := k.membership.change(func(m *member.Member) { err = m.Rename(stored.Name) })
	if !called || err != nil || k.dir.Desc.Name == stored.Name {
		return err
	}
	k.log.Info("the node is renamed", "from", k.dir.Desc.Name, "to", stored.Name, event.Node)
	return k.dir.Rename(stored.Name)
}
