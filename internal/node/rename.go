package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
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
	if c.Name == DefaultName {
		return c, notOwner(c, desc.Name, "Start it with --name "+desc.Name)
	}
	self, alone, err := checkNameFree(c)
	if err != nil {
		return c, err
	}
	if err := refuseCopy(ctx, c, desc, self); err != nil || alone || self.Peer == c.AdvertisePeer {
		return c, err
	}
	// The original of a copy may be stopped. With both running, one replica would vote twice.
	return c, notOwner(c, desc.Name, "The cluster has that node at "+self.Peer+". If this is a "+
		"copy of its directory, give the new node an empty one. To change both name and "+
		"address, change one in each start")
}

// notOwner refuses to rename the owner of c's directory.
func notOwner(c Config, owner, reason string) error {
	return kv.Invalid("data: %s belongs to the node %q, not to %q. %s", c.Dir, owner, c.Name,
		reason)
}

// nameTaken refuses to rename the owner of c's directory to the name of another member.
func nameTaken(c Config, owner string) error {
	return notOwner(c, owner, fmt.Sprintf("That is another member: %[1]s was not renamed. "+
		"To run %[2]s, set --data to the directory of %[2]s. To run %[1]s, set --name to %[1]s, "+
		"or to a new name that no member has", owner, c.Name))
}

// checkNameFree refuses a name that the directory knows as that of another member. It returns
// the directory's node, with the address at which the cluster has it, and whether that is the
// only member.
func checkNameFree(c Config) (self wire.Node, alone bool, err error) {
	err = datadir.ReadStopped(c.Dir, func(
		desc *datadir.Description, e engine.Reader, _ datadir.Logs,
	) error {
		id, ok, err := member.LoadIdentity(e)
		if err != nil {
			return err
		}
		if !ok || id.Role == wire.RoleUndecided {
			return notOwner(c, desc.Name, "It can be renamed once it has run in its cluster")
		}
		m, err := repair.NewestMap(e)
		if err != nil {
			return err
		}
		nodes := nodesOf(&m, c.Cluster)
		alone = len(nodes) == 1
		for _, node := range nodes {
			if node.ID == id.Node {
				self = node
			} else if node.Name == c.Name {
				return fmt.Errorf("%w. If the name %s has become free since %s last ran, start "+
					"it once as %[3]s first", nameTaken(c, desc.Name), c.Name, desc.Name)
			}
		}
		return nil
	})
	return self, alone, err
}

// renameWait is how long a start with a new name waits for the answers of other nodes.
const renameWait = time.Second

// refuseCopy asks at the node's old address and at those of the configuration. It refuses a
// directory whose node runs already, and one of another cluster than the configuration means.
func refuseCopy(ctx context.Context, c Config, desc *datadir.Description, self wire.Node) error {
	ctx, cancel := context.WithTimeout(ctx, renameWait)
	defer cancel()
	addresses := append([]string{self.Peer}, c.Cluster.Join...)
	for _, m := range c.Cluster.Members {
		addresses = append(addresses, m.Peer)
	}
	problems := make([]error, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() {
			switch other, err := askForCluster(ctx, c, address); {
			case err != nil:
			case other.Cluster == desc.Cluster && other.Node.ID == self.ID:
				problems[i] = notOwner(c, desc.Name, "That node runs at "+address+", so this "+
					"is a copy of its directory: give a new node an empty one")
			case other.Cluster != desc.Cluster && i > 0: // the old address may be reused
				problems[i] = notOwner(c, desc.Name, "The node at "+address+" belongs to "+
					"another cluster: to join that one, give a new data directory")
			}
		})
	}
	asking.Wait()
	return cmp.Or(problems...)
}

// askForCluster returns the hello of the node at an address.
func askForCluster(ctx context.Context, c Config, address string) (wire.Hello, error) {
	return transport.AskForCluster(ctx, c.askOptions(), address)
}

// announceName writes this node's name into the map, if that has another one. It stops the
// node if the name is taken, which its directory did not know.
func (k *mapKeeper) announceName(ctx context.Context) error {
	m := k.cluster.namedMap()
	if self := m.Node(k.self.ID); self == nil || self.Name == k.cfg.Name {
		return nil
	}
	err := k.cluster.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		self := m.Node(k.self.ID)
		if self == nil || self.Name == k.cfg.Name {
			return *m, nil
		}
		return m.Rename(self.ID, k.cfg.Name, self.Peer)
	})
	switch {
	case errors.Is(err, kv.ErrNodeExists):
		k.fail(nameTaken(k.cfg, m.Node(k.self.ID).Name))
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
	k.log.Info("the node is renamed", "from", k.dir.Desc.Name, "to", stored.Name)
	k.dir.Desc.Name = stored.Name
	return k.dir.WriteDescription()
}
