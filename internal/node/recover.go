package node

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Recover turns a stopped node into a new cluster with the node's data. The cluster has
// a new ID, so that nodes of the old one can't rejoin. So no other history can meet the
// node's, and Recover removes the mark of a Divergence.
//
// If it is killed, call it again. After all checks, node.json records the start of the
// recovery, which keeps the node from starting, and at the end its completion.
func Recover(dir string) (Contents, error) { return recoverIn(vfs.Default, dir, nil) }

// recoverIn calls step, if it is not nil, before each step. An error ends it there.
func recoverIn(files vfs.FS, dir string, step func(name string) error) (found Contents, err error) {
	if step == nil {
		step = func(string) error { return nil }
	}
	err = changeStopped(files, dir, func(d *directory) error {
		found, err = withStores(d, func(e engine.Engine, log *raftlog.Log) (Contents, error) {
			return d.recoverAlone(e, log, step)
		})
		if isRecoveryRefused(err) {
			err = errors.Join(err, d.unmarkRecovery())
		}
		if err != nil {
			return err
		}
		d.desc.Format, d.desc.Node, d.desc.Restored = formatNodes, found.id.Node, nil
		d.desc.Cluster, d.desc.Recovering = d.desc.Recovering, 0
		found.Cluster = d.desc.Cluster
		return inOrder(func() error { return step("finish") }, d.unmarkDiverged, d.describe)
	})
	return found, err
}

// recoverAlone applies the plan in which only this node survives, and moves it to a new cluster.
func (d *directory) recoverAlone(
	e engine.Engine, log *raftlog.Log, step func(name string) error,
) (Contents, error) {
	found, plan, err := d.desc.planAlone(e, logsOf(log))
	if err != nil || found.id.Cluster == d.desc.Recovering {
		return found, err // that was done before
	}
	if d.desc.Recovering == 0 {
		d.desc.Recovering = kv.ClusterID(rand.Uint64() | 1)
		if err := inOrder(func() error { return step("begin") }, d.describe); err != nil {
			return found, err
		}
	}
	if err := step("log"); err != nil {
		return found, err
	}
	return found, plan.Apply(e, log, &found.id, func(b engine.Batch) error {
		return errors.Join(step("engine"), member.MoveToCluster(b, found.id, d.desc.Recovering),
			markLeaseRepair(b))
	})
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

// changeStopped holds the lock of a stopped node's directory during change.
func changeStopped(files vfs.FS, dir string, change func(*directory) error) error {
	desc, lock, err := enterStopped(files, dir)
	if err != nil {
		return err
	}
	d := &directory{path: dir, fs: files, lock: lock, desc: *desc}
	return errors.Join(change(d), d.Close())
}

// withStores opens the engine and the log of a node that does not run, and closes them after do.
func withStores[T any](d *directory, do func(engine.Engine, *raftlog.Log) (T, error)) (T, error) {
	var result, none T
	opts := engine.Options{Logger: slog.New(slog.DiscardHandler)}
	err := d.withEngine(opts, func(e engine.Engine) error {
		return d.withLog(func(log *raftlog.Log) (err error) {
			result, err = do(e, log)
			return err
		})
	})
	if err != nil {
		return none, err // do may still run
	}
	return result, nil
}

// withLog opens the log of a node that does not run, and closes it after do.
func (d *directory) withLog(do func(*raftlog.Log) error) error {
	log, err := raftlog.Open(raftlog.Options{
		FS: d.fs, Dir: d.join(dirLog), Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return fmt.Errorf("data: %s: log: %w", d.path, err)
	}
	return errors.Join(do(log), log.Close())
}

func logsOf(log *raftlog.Log) shardLogs {
	logs := shardLogs{}
	for _, shard := range log.Groups() {
		logs[shard] = log.Group(shard)
	}
	return logs
}
