package node

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Backup is the source of a new cluster's data: a backup of Miruvor, or a snapshot of
// etcd.
type Backup struct {
	// Name is the file's name in errors.
	Name string
	// File is read twice, from its beginning, after all other checks. Its errors
	// contain its name.
	File io.ReadSeeker
	// Bump is the difference between the first revision of the cluster and the
	// backup's. It should exceed the revisions that clients of the old cluster may have
	// seen since the backup. 0 is the least possible: 1 for a backup of Miruvor, and 0
	// for a snapshot of etcd, which keeps its history.
	Bump kv.Revision
	// WithoutUsers leaves out the users and roles, so everybody may do everything.
	WithoutUsers bool
	// Alone lets the node found its cluster even if it is started with settings that only join.
	Alone bool
	// Temp is the directory of a temporary file for a snapshot of etcd, about as large
	// as its contents. Empty is the system's.
	Temp string
	// Progress, unless nil, is called with the number of bytes done and the total.
	Progress func(done, total int64)
	// Stopped, unless nil, is called now and then while a snapshot of etcd is written.
	// An error ends the restore.
	Stopped func() error
}

// Restoration is the result of Restore.
type Restoration struct {
	// Summary describes the file, with all its users.
	backup.Summary
	// First is the cluster's first revision. Compacted is the oldest one that can be
	// read, 0 if all can.
	First, Compacted kv.Revision
	// Cluster is the new cluster's ID, and Token its token, which a node needs if it
	// loses its directory later.
	Cluster kv.ClusterID
	Token   string
}

// Restore creates the directory of a node of a new cluster that starts from a backup.
// Every node must get the same backup and the same c.Cluster, and is then started as
// usual. Nodes with other backups, or none, belong to another cluster.
//
//	node.json: unfinished ── log, engine: empty ── keys ── leases, metadata ── finished
//
// Keys keep their revisions, versions and leases; leases get their full time to live
// again. Users and roles are restored as well, and from a snapshot of etcd the history
// since the last compaction. Memory is bounded except for the leases, with some tens of
// bytes each. A directory of an unfinished restore is replaced; any other that is not
// empty is refused with kv.ErrInvalid, and a damaged file with kv.ErrCorrupt before
// anything is changed.
func Restore(c Config, from Backup) (Restoration, error) {
	c = c.withDefaults()
	if err := c.validateRestore(from.Bump); err != nil {
		return Restoration{}, err
	}
	if err := checkRestoreTarget(c); err != nil {
		return Restoration{}, err
	}
	r, err := scanBackup(c, from)
	if err != nil {
		return Restoration{}, err
	}
	defer r.close()
	err = r.run()
	return r.result, err
}

// firstRevisionMax leaves a cluster enough revisions for its writes.
const firstRevisionMax = kv.RevisionMax / 2

func (c Config) validateRestore(bump kv.Revision) error {
	err := c.Validate()
	if c.Durability == DurabilityMemory {
		err = errors.Join(err, kv.Invalid("durability: memory can't begin with a backup; "+
			"restore it with sync or os, or copy keys with miruvor dump and miruvor load"))
	}
	if bump < 0 || bump > firstRevisionMax {
		err = errors.Join(err, kv.Invalid("bump-revision: %d is outside 0 to %d", int64(bump),
			int64(firstRevisionMax)))
	}
	if c.Cluster.OnlyJoins() {
		err = errors.Join(err, kv.Invalid("initial-cluster: these settings join a cluster, and "+
			"list no founders, so each restored node would be a cluster of its own. Give all "+
			"nodes the same --initial-cluster. Or restore only one node, with --join \"\" and "+
			"--initial-cluster-state new, and start the others with empty directories and --join"))
	}
	if c.Cluster.isRestored() {
		err = errors.Join(err, kv.Invalid("initial-cluster-token: %q is that of a cluster which "+
			"another restore has made; leave it out, or choose one", c.Cluster.Token))
	}
	return err
}

// OnlyJoins reports whether the settings join a cluster whose founders they don't name.
func (cl Cluster) OnlyJoins() bool {
	return !cl.listsFounders() || cl.MustExist && !cl.MayFound && len(cl.Members) <= 1
}

// HasNode reports whether a directory holds a node. An unfinished restore does not
// count.
func HasNode(dir string) (bool, error) {
	found, err := readDescription(vfs.Default, dir)
	return found != nil && found.Restored.whole(), err
}

// checkRestoreTarget refuses a directory with anything in it but an unfinished restore.
func checkRestoreTarget(c Config) error {
	found, err := readDescription(c.hooks.fs, c.Dir)
	switch {
	case err != nil:
		return err
	case found == nil:
		return refuseForeign(c.hooks.fs, c.Dir)
	}
	return refuseNode(c.Dir, found)
}

// refuseNode refuses to restore into a directory whose description, if any, is that of a node.
func refuseNode(dir string, found *description) error {
	if found == nil || !found.Restored.whole() {
		return nil
	}
	return kv.Invalid("data: %s holds the node %q already; a backup is restored into "+
		"a new directory", dir, found.Name)
}

// run writes the directory from the results of scanBackup.
func (r *restorer) run() (err error) {
	d := &directory{path: r.cfg.Dir, fs: r.cfg.hooks.fs, desc: r.description()}
	if err := d.prepare(r.cfg.Logger); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	// The directory was not locked while the backup was scanned, so a node may have run in it.
	found, err := readDescription(d.fs, d.path)
	if err := errors.Join(err, refuseNode(d.path, found)); err != nil {
		return err
	}
	if err := d.describe(); err != nil {
		return err
	}
	if err := d.empty(); err != nil {
		return err
	}
	if err := r.fill(d); err != nil {
		return errors.Join(err, d.empty()) // node.json still refuses other nodes
	}
	d.desc.Restored.Finished = true
	return d.describe()
}

func (r *restorer) description() description {
	d := describeNew(r.cfg, r.result.Cluster)
	d.Restored = &restored{
		Token: r.result.Token, Checksum: hex.EncodeToString(r.result.Checksum[:]),
		Revision: r.result.Revision,
	}
	return d
}

// empty deletes the leftovers of an earlier restore. Parts that are separate volumes
// are emptied.
func (d *directory) empty() error {
	for _, part := range []string{dirLog, dirEngine} {
		names, err := listOwn(d.fs, d.join(part))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("data: %w", err)
		}
		for _, name := range names {
			if err := d.fs.RemoveAll(d.fs.PathJoin(d.join(part), name)); err != nil {
				return fmt.Errorf("data: %w", err)
			}
		}
	}
	return d.sync(d.path)
}

// fill creates the log and the engine.
func (r *restorer) fill(d *directory) error {
	hooks := r.cfg.hooks
	log, err := raftlog.Open(raftlog.Options{
		FS: d.fs, Dir: d.join(dirLog), SegmentBytes: hooks.segmentBytes, Logger: r.cfg.Logger,
	})
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	if err := log.Close(); err != nil {
		return fmt.Errorf("log: %w", err)
	}
	opts := engine.Options{MemtableBytes: hooks.memtableBytes, Logger: r.cfg.Logger}
	return d.withEngine(opts, func(e engine.Engine) error {
		if err := member.WriteIdentity(e, r.identity()); err != nil {
			return err
		}
		return r.write(e)
	})
}

func (r *restorer) identity() member.Identity {
	return member.Identity{
		Format: member.Format, Cluster: r.result.Cluster, Node: r.self, Name: r.cfg.Name,
		Incarnation: kv.Incarnation(rand.Uint64() | 1),
		Kinds:       replica.EntryKindMax, FoundsAlone: r.from.Alone,
	}
}
