package node

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/member"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/raftlog"
	"github.com/miruvor/miruvor/internal/replica"
)

// Recover turns a stopped node into a new cluster with the node's data. The cluster has
// a new ID, so that nodes of the old one can't rejoin. So no other history can meet the
// node's, and Recover removes the mark of a Divergence.
//
// If it is killed, call it again. After all checks, node.json records the start of the
// recovery, which keeps the node from starting, and at the end its completion. In between,
// one flush of the engine changes all shards.
func Recover(dir string) (Contents, error) { return recoverIn(vfs.Default, dir, nil) }

// recoverIn calls step, if it is not nil, before each step. An error ends it there.
func recoverIn(files vfs.FS, dir string, step func(name string) error) (r Contents, err error) {
	if step == nil {
		step = func(string) error { return nil }
	}
	desc, lock, err := enterStopped(files, dir)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	d := &directory{path: dir, fs: files, desc: *desc}
	found, err := d.recoverShards(step)
	if isRecoveryRefused(err) {
		err = errors.Join(err, d.unmarkRecovery())
	}
	if err != nil {
		return found.Contents, err
	}
	d.desc.Format, d.desc.Node, d.desc.Restored = formatNodes, found.id.Node, nil
	d.desc.Cluster, d.desc.Recovering = d.desc.Recovering, 0
	found.Cluster = d.desc.Cluster
	return found.Contents, inOrder(func() error { return step("finish") }, d.unmarkDiverged,
		d.describe)
}

// inOrder calls functions in order, until one fails.
func inOrder(things ...func() error) error {
	for _, do := range things {
		if err := do(); err != nil {
			return err
		}
	}
	return nil
}

// enterStopped locks the directory of a stopped node, and returns its description.
func enterStopped(files vfs.FS, dir string) (*description, io.Closer, error) {
	desc, err := readDescription(files, dir)
	switch {
	case err != nil:
		return nil, nil, err
	case desc == nil:
		err = kv.Invalid("data: %s is not a data directory, it has no %s", dir, fileDescription)
	case desc.Format > formatMax:
		err = desc.newer(dir)
	case !desc.Restored.whole():
		err = desc.unfinished(dir)
	default:
		err = desc.checkEngine(dir)
	}
	if err != nil {
		return nil, nil, err
	}
	lock, err := lockDirectory(files, dir)
	return desc, lock, err
}

// recoverShards changes the contents of the engine and the log.
func (d *directory) recoverShards(step func(name string) error) (fullContents, error) {
	found := make(chan fullContents, 1)
	err := d.withEngine(engine.Options{Logger: slog.New(slog.DiscardHandler)},
		func(e engine.Engine) error {
			r, err := d.recoverWith(e, step)
			found <- r
			return err
		})
	select {
	case r := <-found:
		return r, err
	default: // the engine has failed
		return fullContents{}, err
	}
}

func (d *directory) recoverWith(
	e engine.Engine, step func(name string) error,
) (r fullContents, err error) {
	err = d.withLog(func(log *raftlog.Log, logs shardLogs) error {
		r, err = readFullContents(&d.desc, e, logs)
		if err != nil || r.id.Cluster == d.desc.Recovering {
			return err // that was done before
		}
		if d.desc.Recovering == 0 {
			d.desc.Recovering = kv.ClusterID(rand.Uint64() | 1)
			if err := inOrder(func() error { return step("begin") }, d.describe); err != nil {
				return err
			}
		}
		return d.makeAlone(e, log, &r, step)
	})
	return r, err
}

// withLog opens the log of a node that does not run, and closes it after do.
func (d *directory) withLog(do func(*raftlog.Log, shardLogs) error) error {
	log, err := raftlog.Open(raftlog.Options{
		FS: d.fs, Dir: d.join(dirLog), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return fmt.Errorf("data: %s: log: %w", d.path, err)
	}
	logs := shardLogs{}
	for _, shard := range log.Groups() {
		logs[shard] = log.Group(shard)
	}
	return errors.Join(do(log, logs), log.Close())
}

// revisionsUnseen is more than the number of revisions that the cluster may have used while this
// node was behind. Clients may have seen them, so a recovery skips them.
const revisionsUnseen = 1 << 32

// makeAlone makes the node the only member of its cluster.
func (d *directory) makeAlone(
	e engine.Engine, log *raftlog.Log, r *fullContents, step func(name string) error,
) error {
	if err := r.repairLogs(e, log); err != nil {
		return err
	}
	last, err := r.lastRevision(e, log)
	if err != nil {
		return err
	}
	last += revisionsUnseen
	if err := inOrder(
		func() error { return removeUnlisted(e, log, r.id.Node) },
		func() error { return r.removeOtherLogs(log) },
		func() error { return step("log") },
	); err != nil {
		return err
	}
	merges, err := r.appendAlone(e, log, last)
	if err != nil {
		return err
	}
	m := r.alone(merges)
	if err := r.endUnknownShards(e, log, &m); err != nil {
		return err
	}
	b := e.NewBatch()
	self := placement.Replica{Node: r.id.Node, Incarnation: r.id.ReplicaIncarnation()}
	for _, s := range r.Shards {
		err = errors.Join(err,
			replica.MakeAlone(b, e, s.ID, self, m.Version(), s.Index, merges[s.ID]))
	}
	for _, s := range r.Missing {
		err = errors.Join(err, replica.BeginAgain(b, &m, s.ID, self, last))
	}
	err = errors.Join(err, placement.ReplaceMap(b, m),
		member.MoveToCluster(b, r.id, d.desc.Recovering), markLeaseRepair(b),
		b.Set(keyspace.NodeKey(keyspace.KindClusterMap), m.Encode()))
	if err != nil {
		return errors.Join(err, b.Close())
	}
	return inOrder(func() error { return step("engine") }, b.Commit, e.Flush)
}

// removeOtherLogs removes the logs of copies that the node has lost or deleted.
func (r *fullContents) removeOtherLogs(log *raftlog.Log) error {
	for _, shard := range log.Groups() {
		isMerged := func(d placement.Descriptor) bool { return d.Shard == shard }
		if r.described[shard] != nil || slices.ContainsFunc(r.merged, isMerged) {
			continue
		}
		if err := log.Remove(shard); err != nil {
			return err
		}
	}
	return nil
}

// appendAlone appends the entries of a recovery to the logs, and syncs them. Revisions go on
// after last. It returns the merges that go on.
func (r *fullContents) appendAlone(
	e engine.Engine, log *raftlog.Log, last kv.Revision,
) (map[kv.ShardID]*placement.Merging, error) {
	var held []kv.ShardID
	for _, s := range r.Shards {
		held = append(held, s.ID)
	}
	merges, err := replica.MergesAlone(e, log, held)
	if err == nil {
		err = replica.AppendOracleMark(log, last)
	}
	for _, shard := range held {
		if err == nil {
			err = replica.SkipRevisions(e, log, shard, last)
		}
	}
	if err != nil {
		return nil, err
	}
	return merges, log.Sync()
}

// endUnknownShards records shards as merged that the copies share transactions with, and that m
// lacks: their splits are lost or undone. Otherwise nobody would answer for them, and the locks of
// these transactions would stay for ever.
func (r *fullContents) endUnknownShards(e engine.Engine, log *raftlog.Log, m *placement.Map) error {
	for _, d := range slices.Concat(r.copies, r.merged) {
		partners, err := replica.Partners(e, log, d.Shard)
		if err != nil {
			return err
		}
		for _, id := range partners {
			if id != kv.SystemShard && m.Shard(id) == nil && m.MergedShard(id) == nil {
				ended := placement.Merged{ID: id, Into: m.Shards[0].ID}
				m.System.Merged = append(m.System.Merged, ended)
			}
		}
	}
	return nil
}

// removeUnlisted deletes data without a replica, such as what a removed copy has split off. Its
// keys must not appear in a shard that begins anew.
func removeUnlisted(e engine.Engine, log *raftlog.Log, node kv.NodeID) error {
	shards, err := placement.DescribedShards(e)
	if err != nil {
		return err
	}
	for _, shard := range shards {
		desc, _, err := replica.Stored(e, shard)
		if errors.Is(err, replica.ErrNoState) {
			continue
		}
		if err != nil {
			return err
		}
		own, err := replica.Recoverable(e, &desc, node)
		if err == nil && own.ID == 0 {
			err = replica.Remove(e, log, shard)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// repairLogs makes the logs of the copies fit the engine.
func (r *fullContents) repairLogs(e engine.Reader, log *raftlog.Log) error {
	for _, s := range r.Shards {
		if err := replica.RepairLog(e, log, s.ID); err != nil {
			return err
		}
	}
	return nil
}

// lastRevision returns the highest revision that the node knows to be assigned.
func (r *fullContents) lastRevision(e engine.Reader, log *raftlog.Log) (kv.Revision, error) {
	last, err := replica.LastOracleMark(e, log)
	for _, s := range r.Shards {
		last = max(last, s.Revision)
	}
	return last, err
}

// alone returns the map of a cluster with only this node, which plans the merges that go
// on.
func (r *fullContents) alone(merges map[kv.ShardID]*placement.Merging) placement.Map {
	m := r.shards.Alone(placement.Node{ID: r.id.Node, Name: r.Name})
	for i := range m.Shards {
		if merge := merges[m.Shards[i].ID]; merge != nil && merge.Gives {
			m.Shards[i].Merge = &placement.Merge{Into: merge.With, Number: merge.Number}
		}
	}
	m.System.Merged = slices.Clone(m.System.Merged)
	for i := range m.System.Merged {
		g := &m.System.Merged[i]
		g.Open = g.Open && merges[g.Into] == nil // the next merge began when this one was complete
	}
	return m
}
