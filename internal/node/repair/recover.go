package repair

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Option changes how a recovery works.
type Option uint8

// NoCopy lets a recovery change a directory without keeping a copy in datadir.KeptDir.
const NoCopy Option = 1

// Recover turns a stopped node into a new cluster with the node's data. The cluster has
// a new ID, so that nodes of the old one can't rejoin. So no other history can meet the
// node's, and Recover removes the mark of a Divergence.
//
// If it is killed, call it again. After all checks, node.json records the start of the
// recovery, which keeps the node from starting, and at the end its completion.
func Recover(dir string, opts ...Option) (Contents, error) {
	return RecoverFS(vfs.Default, dir, nil, opts...)
}

// RecoverFS is Recover on any file system. It calls step, unless nil, before each step, and stops
// there if that returns an error.
func RecoverFS(
	files vfs.FS, dir string, step func(name string) error, opts ...Option,
) (found Contents, err error) {
	if step == nil {
		step = func(string) error { return nil }
	}
	err = datadir.WithLock(files, dir, func(d *datadir.Dir) error {
		found, err = withCopy(d, opts, func(s stores) (Contents, error) {
			return recoverAlone(d, s, step)
		})
		if isRecoveryRefused(err) {
			err = errors.Join(err, unmarkRecovery(d))
		}
		if err != nil {
			return err
		}
		d.Desc.Node, d.Desc.Restored = found.id.Node, nil
		d.Desc.Cluster, d.Desc.Recovering = d.Desc.Recovering, 0
		found.Cluster = d.Desc.Cluster
		err = inOrder(func() error { return step("finish") }, d.UnmarkDiverged, d.WriteDescription)
		return recorded(err, d, "recovered as a cluster of its own", "cluster", found.Cluster)
	})
	return found, err
}

// recoverAlone applies the plan in which only this node survives, and moves it to a new cluster.
func recoverAlone(d *datadir.Dir, s stores, step func(name string) error) (Contents, error) {
	found, plan, err := planAlone(&d.Desc, s.engine, LogsOf(s.log), floorNow(d))
	if err != nil || found.id.Cluster == d.Desc.Recovering {
		return found, err // that was done before
	}
	if d.Desc.Recovering == 0 {
		if err := s.keepCopy(); err != nil {
			return found, err
		}
		d.Desc.Recovering = kv.ClusterID(rand.Uint64() | 1)
		if err := inOrder(func() error { return step("begin") }, d.WriteDescription); err != nil {
			return found, err
		}
	}
	if err := errors.Join(step("log"), d.RaiseFormat(formatFor(&plan.Map))); err != nil {
		return found, err
	}
	return found, plan.Apply(s.engine, s.log, &found.id, func(b engine.Batch) error {
		return errors.Join(step("engine"), member.MoveToCluster(b, found.id, d.Desc.Recovering))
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

// withStores opens the engine and the log of a node that does not run, and closes them after do.
func withStores[T any](d *datadir.Dir, do func(engine.Engine, *raftlog.Log) (T, error)) (T, error) {
	var result, none T
	opts := engine.Options{Logger: slog.New(slog.DiscardHandler)}
	err := d.WithEngine(opts, func(e engine.Engine) error {
		return d.WithLog(func(log *raftlog.Log) (err error) {
			result, err = do(e, log)
			return err
		})
	})
	if err != nil {
		return none, err // do may still run
	}
	return result, nil
}

// stores are the open engine and log of a directory that is recovered.
type stores struct {
	engine engine.Engine
	log    *raftlog.Log
	// keep is that of datadir.Dir.WithDraft, or nil if no copy is wanted.
	keep func() error
}

// keepCopy comes before the first change of a recovery. It keeps the directory as it was found,
// unless that is half recovered: the run that was killed has kept the whole one.
func (s stores) keepCopy() error {
	unfinished, err := recovery.Unfinished(s.engine)
	if err != nil || len(unfinished) > 0 || s.keep == nil {
		return err
	}
	return s.keep()
}

// withCopy is withStores for a recovery. It drafts a copy first, since open stores change files.
func withCopy[T any](
	d *datadir.Dir, opts []Option, do func(stores) (T, error),
) (result T, err error) {
	open := func(keep func() error) (err error) {
		result, err = withStores(d, func(e engine.Engine, log *raftlog.Log) (T, error) {
			return do(stores{e, log, keep})
		})
		return err
	}
	if slices.Contains(opts, NoCopy) {
		err = open(nil)
	} else {
		err = d.WithDraft(open)
	}
	return result, err
}

// LogsOf returns the logs of all shards.
func LogsOf(log *raftlog.Log) datadir.Logs {
	logs := datadir.Logs{}
	for _, shard := range log.Groups() {
		logs[shard] = log.Group(shard)
	}
	return logs
}

// Earlier versions marked a directory as recovering before they checked it. If they then
// refused it, they had changed nothing else, and the mark means nothing.

// isRecoveryRefused reports whether err says that a directory can't be recovered. No
// step of a recovery leads to that.
func isRecoveryRefused(err error) bool {
	return errors.Is(err, recovery.ErrNoSystemShard) || errors.Is(err, ErrNoData)
}

// isRecovering reports whether a recovery may have changed the directory, and is not
// finished.
func isRecovering(d *datadir.Description, e engine.Reader, logs datadir.Logs) bool {
	if d.Recovering == 0 {
		return false
	}
	_, _, err := planAlone(d, e, logs, 0)
	return !isRecoveryRefused(err)
}

// unmarkRecovery removes the mark of a recovery, if there is one.
func unmarkRecovery(d *datadir.Dir) error {
	if d.Desc.Recovering == 0 {
		return nil
	}
	d.Desc.Recovering = 0
	return d.WriteDescription()
}

// UnmarkRefusedRecovery removes the mark of a refused recovery from a stopped node's
// directory. It leaves all other directories, and their errors, to the start.
func UnmarkRefusedRecovery(files vfs.FS, dir string) error {
	if desc, _ := datadir.ReadDescription(files, dir); desc == nil || desc.Recovering == 0 {
		return nil
	}
	if _, err := ReadContents(dir); !isRecoveryRefused(err) {
		return nil
	}
	return datadir.WithLock(files, dir, unmarkRecovery)
}
