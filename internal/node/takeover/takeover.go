// Package takeover prepares the data directory of a node that starts in the place of etcd. It takes
// etcd's data over, keeps etcd out afterwards, and carries out --force-new-cluster.
//
//	member/ ── etcddir ──> lifecycle.Election ──> a snapshot ── node.Restore ──> a founder
//	                                              (its own, or the source's)
//
// Invariants:
//
//  1. etcd's files are never changed or deleted, nor are those of a node that they replace.
//  2. One rename commits a takeover. Before it, the next start begins anew; after it, that start
//     completes the takeover.
//  3. etcd can't start after the commit, and no other member hears of a takeover before it.
//
// docs/decisions/0047 has the reasons.
package takeover

import (
	"context"
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/backup/etcddir"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// Options are the flags of the same names.
type Options struct {
	WALDir          string
	ForceNewCluster bool
	AllowPlaintext  bool
	// beforeRename is nil except in tests. An error stands for a crash.
	beforeRename func() error
	// quorumWait is 0 except in tests.
	quorumWait time.Duration
}

// start is one call of Prepare.
type start struct {
	Options
	cfg *node.Config
	dir directory
}

// Prepare makes c.Dir the directory of a node, and changes c to fit it. If there is data of etcd,
// it waits for the other members until ctx ends. c.Logger must be set.
func (o Options) Prepare(ctx context.Context, c *node.Config) error {
	s := &start{Options: o, cfg: c, dir: directory{path: c.Dir, beforeRename: o.beforeRename}}
	if c.Durability == node.DurabilityMemory {
		return s.demandCertificates(ctx)
	}
	for _, step := range []func(context.Context) error{
		s.markOrigin, s.advertiseAsAdded, s.demandCertificates,
		s.takeOver, s.repeatIfOutvoted, s.rejoinIfWiped, s.forceNewCluster,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	if err := s.configure(); err != nil {
		return err
	}
	return s.dir.satisfySidecars()
}

// markOrigin records that the directory runs by etcd's rules: see datadir.IsStrict.
func (s *start) markOrigin(context.Context) error {
	if s.dir.has(datadir.FenceFile) && s.dir.has(datadir.DescriptionFile) {
		return nil // rejoinIfWiped must see if the folder was deleted
	}
	if err := s.dir.makeEtcdDir(); err != nil {
		return datadir.Explain(s.dir.path, err)
	}
	return nil
}

// takeOver takes over the data of etcd, if there is any.
func (s *start) takeOver(ctx context.Context) error {
	if !datadir.HoldsEtcd(s.dir.path) && !s.dir.has(datadir.StagingDir) {
		return nil
	}
	err := s.dir.withLock(func() error {
		if err := s.dir.settle(); err != nil || !datadir.HoldsEtcd(s.dir.path) {
			return err
		}
		if err := s.dir.removePlaceholders(); err != nil {
			return err
		}
		from, err := s.openEtcd()
		if err != nil {
			return err
		}
		s.cfg.Cluster.Recorded = false // etcd's data has the members
		return errors.Join(s.elect(ctx, from), from.Close(), s.dir.settle())
	})
	if err == nil || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// The cause is not wrapped: the advice for a node's own damaged files would be wrong.
	return kv.Invalid("data: etcd's data in %s can't be taken over: %v", s.dir.path, err)
}

// configure sets what the node needs of the last takeover.
func (s *start) configure() error {
	r, err := s.dir.readRecord()
	if err != nil {
		return err
	}
	desc, err := s.dir.readDescription()
	switch {
	case err != nil:
		return err
	case desc == nil && r.self().Learner:
		r.applyTo(s.cfg)
		s.cfg.Cluster.MustExist = true
		r = record{}
	case desc == nil && s.WALDir != "" && etcddir.HasLog(s.WALDir) && !s.cfg.Cluster.MustExist:
		return kv.Invalid("data: %s has a log of etcd, but %s has no data. Is its disk mounted? "+
			"To start empty, move the log away", s.WALDir, s.dir.path)
	case desc == nil || desc.Restored == nil || desc.Restored.Checksum != r.Checksum:
		r = record{} // the node's data is not from that takeover
	case desc.Node == 0 && !s.cfg.Cluster.Recorded:
		r.applyTo(s.cfg)
	}
	if !s.dir.has(datadir.EtcdDir) {
		s.cfg.Logger.Warn("the folder member is gone, but the node has its data beside it, and "+
			"keeps that. To start empty or to restore, move the whole data directory away",
			"data", s.dir.path)
	}
	s.cfg.Takeover = newRunning(s.dir, r, s.ForceNewCluster)
	return nil
}
