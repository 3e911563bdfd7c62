package repair

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/lazy"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Copy is the other nodes' view of a stopped node's replica of a shard.
type Copy struct {
	// Replica is the replica's ID at the shard's leader, 0 if the leader knows none.
	Replica kv.ReplicaID
	// Acknowledged is the last index that the replica has acknowledged to that leader.
	Acknowledged uint64
	// Needed says why the others need the replica, "" if they don't.
	Needed string
}

// asideForm matches the names that SetAside gives to directories.
var asideForm = lazy.Regexp(`^(.*[^/])(/?)\.aside(-[0-9]+)?$`)

// PutBack undoes SetAside: the node continues as if it had only been stopped. copies
// are the replicas that the node should have; leave out shards without a leader. The
// running node deletes replicas that were replaced meanwhile, and gets new ones.
//
// The directory that the node was started with instead, if any, is set aside in turn,
// and returned as instead, unless the others need its data.
//
// PutBack refuses a directory that is known to lack votes or acknowledgements of its replicas.
func PutBack(aside string, copies map[kv.ShardID]Copy) (dir, instead string, err error) {
	aside = filepath.Clean(aside)
	form := asideForm().FindStringSubmatch(aside)
	if form == nil {
		return "", "", kv.Invalid("data: %s is not the name of a directory that was set aside, "+
			"like DIR.aside", aside)
	}
	files := vfs.Default
	d, within := &datadir.Dir{Path: form[1], FS: files}, form[2] != ""
	if err := refuseIfNeeded(d, copies); err != nil {
		return d.Path, "", err
	}
	if err := refuseOutdated(aside, d.Path, copies); err != nil {
		return d.Path, "", err
	}
	if err := reinstate(files, aside, copies, incarnationsOf(d.Path)); err != nil {
		return d.Path, "", err
	}
	if err := d.EndRejoin(); err != nil {
		return d.Path, "", datadir.Explain(d.Path, err)
	}
	if !within {
		_ = syscall.Rmdir(d.Path) // it goes only if it is empty, as Rebuild has left it
	}
	switch names, err := d.ListMovable(); {
	case errors.Is(err, fs.ErrNotExist), err == nil && within && len(names) == 0:
	case err != nil:
		return d.Path, "", datadir.Explain(d.Path, err)
	case within:
		instead, err = d.SetContentsAside()
		if err != nil {
			return d.Path, "", fmt.Errorf("data: %w", err)
		}
	default:
		if instead, err = SetAside(d.Path); err != nil {
			return d.Path, "", err
		}
	}
	if within {
		err = d.MoveAll(aside, d.Path)
	} else {
		err = files.Rename(aside, d.Path)
	}
	if err != nil {
		return d.Path, instead, fmt.Errorf("data: %w", err)
	}
	return d.Path, instead, d.Sync(files.PathDir(d.Path))
}

// refuseIfNeeded returns an error if the directory has a replica that the other nodes
// need.
func refuseIfNeeded(d *datadir.Dir, copies map[kv.ShardID]Copy) error {
	if _, err := d.FS.Stat(d.Path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := datadir.CheckUnlocked(d.FS, d.Path); err != nil {
		return err
	}
	if hasLog, err := d.Has(datadir.LogDir); err != nil || !hasLog {
		return err
	}
	groups, _, err := raftlog.Inspect(d.FS, d.Join(datadir.LogDir))
	if err != nil {
		return fmt.Errorf("data: %w", err)
	}
	for shard := range groups {
		why := "has no leader among the others"
		if c, ok := copies[shard]; ok {
			why = c.Needed
		}
		if why != "" {
			return kv.Invalid("data: %s has a copy of shard %d by now, which the others need: "+
				"the shard %s. Start the node with it", d.Path, uint32(shard), why)
		}
	}
	return nil
}

// incarnationsOf returns the incarnations by which peers may know a directory. There are none if
// it is missing or damaged, which must not keep another from taking its place.
func incarnationsOf(dir string) (list []kv.Incarnation) {
	_ = datadir.ReadStopped(dir, func(_ *datadir.Dir, e engine.Reader, _ datadir.Logs) error {
		id, ok, err := member.LoadIdentity(e)
		if ok {
			list = id.Incarnations()
		}
		return err
	})
	return list
}

// reinstate lets a directory that was set aside be used again, unless the other nodes
// have replaced all its replicas. meanwhile is for member.Reinstate.
func reinstate(
	files vfs.FS, dir string, copies map[kv.ShardID]Copy, meanwhile []kv.Incarnation,
) error {
	return datadir.WithLock(files, dir, func(d *datadir.Dir) error {
		useful, err := withStores(d, func(e engine.Engine, log *raftlog.Log) (bool, error) {
			if useful, err := hasCurrent(e, log.Groups(), copies); err != nil || !useful {
				return false, err
			}
			return true, member.Reinstate(e, meanwhile...)
		})
		if err == nil && !useful {
			err = kv.Invalid("data: the other nodes have replaced all that %s holds: "+
				"start the node without it, and it gets its data from them", dir)
		}
		return err
	})
}

// hasCurrent reports whether a directory has a replica that is still a member of its
// shard, as far as the leader knows, or has none that could have been replaced.
func hasCurrent(
	e engine.Engine, shards []kv.ShardID, copies map[kv.ShardID]Copy,
) (bool, error) {
	id, _, err := member.LoadIdentity(e)
	if err != nil {
		return false, err
	}
	hasNone := true
	for _, shard := range shards {
		held, err := replica.StoredID(e, shard, id.Node, id.ReplicaIncarnation())
		if err != nil {
			return false, err
		}
		if c, ok := copies[shard]; held != 0 && (!ok || c.Replica == held) {
			return true, nil
		}
		hasNone = hasNone && held == 0
	}
	return hasNone, nil
}
