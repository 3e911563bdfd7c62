package node

import (
	"cmp"
	"context"
	"errors"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage"
)

// Preflight returns the error with which Start would refuse cfg at once: an invalid
// setting or peer address, or a directory that belongs to another node, has a newer
// format or is in use. It also refuses one with another history, which Start may fail on later.
// It changes nothing, so that several nodes can be checked before one starts.
func Preflight(cfg Config) error {
	cfg = cfg.withDefaults()
	if err := cfg.Validate(); err != nil {
		return err
	}
	if err := cfg.checkListen(); err != nil {
		return err
	}
	if cfg.Durability == DurabilityMemory {
		return nil
	}
	cfg, err := prepareRename(context.Background(), cfg)
	if err != nil {
		return err
	}
	if _, err := readOwnDescription(cfg); err != nil {
		return err
	}
	return cmp.Or(datadir.RefuseDiverged(cfg.hooks.fs, cfg.Dir),
		datadir.CheckUnlocked(cfg.hooks.fs, cfg.Dir))
}

// openDirectory locks the directory and checks that it fits c, which prepareRename has
// returned. It changes nothing in a directory that it refuses. A new one needs a call of
// assignIDs.
func openDirectory(c Config) (d *datadir.Dir, isNew bool, err error) {
	fresh := describeNew(c, c.Cluster.id())
	if c.Durability == DurabilityMemory {
		if c.Dir != "" {
			err = datadir.RefuseEtcdData(c.hooks.fs, c.Dir)
		}
		return datadir.InMemory(fresh), true, err
	}
	if err := repair.UnmarkRefusedRecovery(c.hooks.fs, c.Dir); err != nil {
		return nil, false, err
	}
	found, err := readOwnDescription(c)
	if err != nil {
		return nil, false, err
	}
	d = &datadir.Dir{Path: c.Dir, FS: c.hooks.fs, Desc: fresh}
	if found != nil {
		d.Desc = *found
	}
	if err := d.Open(c.Logger); err != nil {
		return nil, false, err
	}
	if found == nil {
		if err := d.Events().Remove(); err != nil {
			return nil, false, errors.Join(err, d.Close())
		}
	}
	return d, found == nil, nil
}

// readOwnDescription returns the directory's description, nil if the directory is new.
// It refuses one that contradicts c.
func readOwnDescription(c Config) (*datadir.Description, error) {
	d := &datadir.Dir{Path: c.Dir, FS: c.hooks.fs}
	found, err := datadir.ReadDescription(c.hooks.fs, c.Dir)
	switch {
	case err != nil:
		return nil, err
	case found == nil:
		err := datadir.RefuseForeign(c.hooks.fs, c.Dir)
		if (c.Cluster.AsEtcd || d.IsRejoining()) && errors.Is(err, datadir.ErrForeign) {
			err = nil
		}
		return nil, err
	}
	err = cmp.Or(datadir.RefuseEtcdData(c.hooks.fs, c.Dir), checkSettings(found, c))
	if err == nil && !d.AwaitsMajority() {
		err = datadir.RefuseDiverged(c.hooks.fs, c.Dir)
	}
	return found, err
}

// checkSettings refuses a directory that a node with these settings must not open.
func checkSettings(d *datadir.Description, c Config) error {
	if err := d.CheckReadable(c.Dir); err != nil {
		return err
	}
	shape := c.Cluster.shape()
	switch {
	case d.Recovering != 0:
		return d.RecoveringError(c.Dir)
	case d.Node == 0 && d.Shape != shape:
		return kv.Invalid("data: %s was created with %s; the options say %s. They only "+
			"describe a new cluster: start with what it was created with, and then use `miruvor "+
			"shard` or `miruvor node` to change it; or give another directory",
			c.Dir, readable(d.Shape), readable(shape))
	case c.Engine != "" && d.EngineName() != c.Engine:
		return kv.Invalid("storage-engine: %s holds data of %s, not of %s; start the node with "+
			"%[2]s, or have a new directory get the data from the other nodes",
			c.Dir, d.EngineName(), c.Engine)
	}
	return d.CheckEngine(c.Dir)
}

// describeNew describes a new directory of c's node.
func describeNew(c Config, cluster kv.ClusterID) datadir.Description {
	d := datadir.Description{
		Format: feature.FormatMin, Cluster: cluster, Name: c.Name, Shape: c.Cluster.shape(),
	}
	if name := cmp.Or(c.Engine, storage.Default); name != storage.Pebble {
		d.Engine = name
	}
	return d
}

// assignIDs records durably to which cluster and node the directory belongs.
func assignIDs(d *datadir.Dir, c Config, to *lifecycle.Description, isNew bool) error {
	if !isNew && d.Desc.Cluster == to.Cluster && d.Desc.Node == to.Node {
		return nil
	}
	if d.Desc.Cluster, d.Desc.Node = to.Cluster, to.Node; to.Node != 0 {
		if !c.Cluster.MayFound { // its settings may list other nodes than the founders
			c.Cluster.Members = []Member{{Name: c.Name}}
		}
		d.Desc.Format = max(d.Desc.Format, feature.FormatMin)
		d.Desc.Shape = c.Cluster.shape()
	}
	return d.WriteDescription()
}

// recordFounders writes the members of c into the directory, for later starts as etcd.
func recordFounders(d *datadir.Dir, c Config) error {
	f := datadir.Founders{Peer: c.AdvertisePeer, Members: map[string]string{}}
	for _, m := range c.Cluster.Members {
		f.Members[m.Name] = m.Peer
	}
	return d.WriteFounders(f)
}
