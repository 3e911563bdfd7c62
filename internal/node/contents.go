package node

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Contents describes the data directory of a stopped node.
type Contents struct {
	Name    string
	Cluster kv.ClusterID
	// Shards are the node's copies of shards. Missing are the cluster's other shards.
	Shards  []ShardCopy
	Missing []placement.Shard
	id      member.Identity
}

// ShardCopy is a stopped node's copy of a shard. Of two copies, the one with the higher
// term is newer, and at equal terms the one with the higher index.
type ShardCopy struct {
	ID    kv.ShardID
	Range kv.Range
	// Term and Index are from the last entry in the log. Revision is that of the last write,
	// applied or not.
	Term, Index uint64
	Revision    kv.Revision
	// Incomplete says that the copy was a learner's, so it may lack any part of the
	// data.
	Incomplete bool
	// Removed says that the shard has removed the copy, which lacks all writes since.
	Removed bool
}

// ReadContents describes the directory of a stopped node. It changes nothing. It refuses
// a directory that Recover would refuse.
func ReadContents(dir string) (found Contents, err error) {
	err = readStopped(dir, func(desc *description, e engine.Reader, logs shardLogs) error {
		found, _, err = desc.planAlone(e, logs)
		return err
	})
	return found, err
}

// shardLogs has the logs of a node's shards.
type shardLogs = map[kv.ShardID]*raftlog.Group

// readStopped opens the directory of a stopped node for reading, and closes it after read.
func readStopped(dir string, read func(*description, engine.Reader, shardLogs) error) error {
	files := readOnlyFS{vfs.Default}
	desc, lock, err := enterStopped(files, dir)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	return readLogs(files, dir, func(logs shardLogs) error {
		e, err := storage.Open(desc.engine(), files.PathJoin(dir, dirEngine),
			engine.Options{FS: files, ReadOnly: true})
		if err != nil {
			return fmt.Errorf("data: %s: engine: %w", dir, err)
		}
		return errors.Join(read(desc, e, logs), e.Close())
	})
}

// readLogs opens the log in a data directory for reading, and closes it after read.
func readLogs(files vfs.FS, dir string, read func(shardLogs) error) error {
	return raftlog.Read(files, files.PathJoin(dir, dirLog),
		func(logs shardLogs, problems []raftlog.Problem) error {
			if len(problems) > 0 {
				return fmt.Errorf("data: %s: log: %w: %s: run miruvor check %[1]s",
					dir, kv.ErrCorrupt, problems[0].What)
			}
			return read(logs)
		})
}

// planAlone returns the plan in which only this node survives, and what it keeps.
func (d *description) planAlone(e engine.Reader, logs shardLogs) (Contents, *recovery.Plan, error) {
	r, err := d.report(e, logs)
	if err != nil {
		return Contents{}, nil, err
	}
	plan, err := recovery.NewPlanAlone(r)
	if err != nil {
		return Contents{}, nil, err
	}
	found := Contents{Name: d.Name, Cluster: d.Cluster, id: r.Identity}
	for _, rep := range r.Replicas {
		own, listed := rep.Replica(rep.ID)
		found.Shards = append(found.Shards, ShardCopy{
			ID: rep.Shard, Range: rep.Range(), Term: rep.Last.Term, Index: rep.Last.Index,
			Revision: rep.Revision, Incomplete: own.Learner, Removed: !listed,
		})
	}
	for _, s := range plan.Shards {
		if s.State == recovery.Empty {
			found.Missing = append(found.Missing, *plan.Map.Shard(s.Shard))
		}
	}
	return found, plan, nil
}

// decidedIdentity returns the identity of a node that has been part of a cluster.
func decidedIdentity(e engine.Reader) (member.Identity, error) {
	id, ok, err := member.LoadIdentity(e)
	if err == nil && (!ok || id.Role == wire.RoleUndecided) {
		err = errNoData
	}
	return id, err
}

// fullContents adds the descriptor of each of Shards to Contents.
type fullContents struct {
	Contents
	described map[kv.ShardID]*placement.Descriptor
}

// readCopies reads the contents of a directory, except for the map and what is missing.
func readCopies(desc *description, e engine.Reader, logs shardLogs) (fullContents, error) {
	r := fullContents{Contents: Contents{Name: desc.Name, Cluster: desc.Cluster}}
	id, err := decidedIdentity(e)
	if err != nil {
		return r, err
	}
	r.id, r.described = id, map[kv.ShardID]*placement.Descriptor{}
	described, err := placement.DescribedShards(e)
	if err != nil {
		return r, err
	}
	for _, shard := range described {
		s, d, err := readShardCopy(e, logs[shard], shard, &id)
		if err != nil {
			return r, err
		}
		if d == nil {
			continue
		}
		given, err := replica.IsGiven(e, d)
		if err != nil {
			return r, err
		}
		if !given {
			r.Shards, r.described[shard] = append(r.Shards, s), d
		}
	}
	return r, nil
}

// nodeNames returns the names of the cluster's nodes: those in the map, or else those with
// which it was created (Cluster.shape).
func (d *description) nodeNames(m *placement.Map) map[kv.NodeID]string {
	names := map[kv.NodeID]string{}
	for _, n := range m.Nodes {
		if n.State != placement.NodeGone {
			names[n.ID] = n.Name
		}
	}
	if len(m.Nodes) == 0 {
		for i, name := range d.founders() {
			names[kv.NodeID(i+1)] = name
		}
	}
	return names
}

// newestMap returns the newest shard map in a directory. A node without the system
// shard has one only if nodes have joined or left; otherwise the map is empty.
func newestMap(e engine.Reader) (placement.Map, error) {
	stored, err := placement.LoadMap(e)
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		return stored, err
	}
	kept, err := lifecycle.KeptMap(e)
	switch {
	case err != nil:
		return stored, err
	case kept != nil && kept.NewerThan(&stored):
		return *kept, nil
	}
	return stored, nil
}

// errNoData refuses to recover a node that has never been part of a cluster.
var errNoData = kv.Invalid("data: the node has no data yet, so it counts as lost")

// readShardCopy returns the copy of a shard and its descriptor with the committed members,
// which is nil if there is none.
func readShardCopy(
	e engine.Reader, g *raftlog.Group, shard kv.ShardID, id *member.Identity,
) (s ShardCopy, desc *placement.Descriptor, err error) {
	d, last, err := replica.Stored(e, shard)
	if errors.Is(err, replica.ErrNoState) {
		return s, nil, nil
	}
	if err != nil || last == 0 { // it has a vote, but no data yet
		return s, nil, err
	}
	own, err := replica.Recoverable(e, &d, id.Node)
	if err != nil || own.ID == 0 || own.Incarnation != id.ReplicaIncarnation() {
		return s, nil, err
	}
	end, err := replica.LastEntry(e, g, shard)
	if s.Term, s.Index = end.Term, end.Index; err == nil && g != nil {
		d, err = withCommittedMembers(e, g, d)
	}
	if err == nil && g != nil {
		last, err = replica.LastRevision(e, g, shard)
	}
	current, listed := d.Replica(own.ID)
	if listed {
		own = current
	}
	s.ID, s.Range, s.Revision = shard, d.Range(), last
	s.Incomplete, s.Removed = own.Learner, !listed
	return s, &d, err
}
