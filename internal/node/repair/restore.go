package repair

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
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
	// for a snapshot of etcd, which keeps its history. It applies to each tenant.
	Bump kv.Revision
	// Raise, in place of Bump, lets the cluster choose its revisions at its first start, above all
	// that clients can have seen: see placement.Raise.
	Raise bool
	// ReadOnly is datadir.Restored.ReadOnly.
	ReadOnly bool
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
	// First is the cluster's first revision, before any raise. Compacted is the oldest one that can
	// be read, 0 if all can.
	First, Compacted kv.Revision
	// Cluster is the new cluster's ID, and Token its token, which a node needs if it
	// loses its directory later.
	Cluster kv.ClusterID
	Token   string
}

// Target is the node that Restore creates.
type Target struct {
	// Dir is its directory, described as a new one and not yet locked.
	Dir  *datadir.Dir
	Node kv.NodeID
	// Nodes are all founders.
	Nodes []kv.NodeID
	// Shards is the first map of its cluster.
	Shards placement.Map
	// Cluster derives the ID and the token of the cluster from the backup and its first revision.
	Cluster func(checksum [sha256.Size]byte, first kv.Revision) (kv.ClusterID, string)
	Engine  engine.Options
	// SegmentBytes is the size of the log's segments, 0 for the default.
	SegmentBytes int64
}

// Restore creates the directory of a node of a new cluster that starts from a backup.
// Every node must get the same backup and the same cluster settings, and is then started as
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
func Restore(to Target, from Backup) (Restoration, error) {
	if err := checkRestoreTarget(to.Dir); err != nil {
		return Restoration{}, err
	}
	r, err := scanBackup(to, from)
	if err != nil {
		return Restoration{}, err
	}
	defer r.close()
	err = r.run()
	return r.result, err
}

// FirstRevisionMax leaves a cluster enough revisions for its writes. It is far above kv.BumpMax, so
// that no bump keeps a later backup from being restored.
const FirstRevisionMax = kv.RevisionMax / 4 * 3

// checkRestoreTarget refuses a directory with anything in it but an unfinished restore.
func checkRestoreTarget(d *datadir.Dir) error {
	found, err := datadir.ReadDescription(d.FS, d.Path)
	switch {
	case err != nil:
		return err
	case found == nil:
		return datadir.RefuseForeign(d.FS, d.Path)
	}
	return refuseNode(d.Path, found)
}

// refuseNode refuses to restore into a directory whose description, if any, is that of a node.
func refuseNode(dir string, found *datadir.Description) error {
	if found == nil || !found.Restored.IsFinished() {
		return nil
	}
	return kv.Invalid("data: %s holds the node %q already; a backup is restored into "+
		"a new directory", dir, found.Name)
}

// run writes the directory from the results of scanBackup.
func (r *restorer) run() (err error) {
	d := r.to.Dir
	d.Desc = r.description()
	if err := d.Open(r.to.Engine.Logger); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	// The directory was not locked while the backup was scanned, so a node may have run in it.
	found, err := datadir.ReadDescription(d.FS, d.Path)
	if err := errors.Join(err, refuseNode(d.Path, found)); err != nil {
		return err
	}
	if err := d.WriteDescription(); err != nil {
		return err
	}
	if err := d.Clear(); err != nil {
		return err
	}
	if err := r.fill(d); err != nil {
		return errors.Join(err, d.Clear()) // node.json still refuses other nodes
	}
	err = record(d, "restored from a backup", "revision", int64(r.result.Revision),
		event.Subject(r.result.Cluster))
	if err != nil {
		return err
	}
	d.Desc.Restored.Finished = true
	return d.WriteDescription()
}

func (r *restorer) description() datadir.Description {
	d := r.to.Dir.Desc
	d.Cluster = r.result.Cluster
	d.Format = formatFor(&r.to.Shards)
	d.Restored = &datadir.Restored{
		Token: r.result.Token, Checksum: hex.EncodeToString(r.result.Checksum[:]),
		Revision: r.result.Revision, ReadOnly: r.from.ReadOnly,
	}
	return d
}

// fill creates the log and the engine.
func (r *restorer) fill(d *datadir.Dir) error {
	log, err := raftlog.Open(raftlog.Options{
		FS: d.FS, Dir: d.Join(datadir.LogDir), SegmentBytes: r.to.SegmentBytes,
		Logger: r.to.Engine.Logger,
	})
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	if err := log.Close(); err != nil {
		return fmt.Errorf("log: %w", err)
	}
	return d.WithEngine(r.to.Engine, func(e engine.Engine) error {
		if err := member.WriteIdentity(e, r.identity()); err != nil {
			return err
		}
		return r.write(e)
	})
}

func (r *restorer) identity() member.Identity {
	return member.Identity{
		Format: member.Format, Cluster: r.result.Cluster, Node: r.to.Node, Name: r.to.Dir.Desc.Name,
		Incarnation: kv.Incarnation(rand.Uint64() | 1),
		Level:       feature.Current, FoundsAlone: r.from.Alone,
	}
}
