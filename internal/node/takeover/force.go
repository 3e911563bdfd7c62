package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/backup/etcddir"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
)

// forceNewCluster makes the node a cluster of its own, if Options.ForceNewCluster asks for that. A
// flag that was left in a manifest must not split the cluster that has grown since.
func (s *start) forceNewCluster(ctx context.Context) error {
	if !s.ForceNewCluster {
		return s.dir.remove(datadir.ForcedFile)
	}
	desc, err := s.dir.readDescription()
	if err != nil || desc == nil {
		return err
	}
	switch found, err := repair.ReadContents(s.dir.path); {
	case errors.Is(err, repair.ErrNoData):
		return s.forceUnfounded(ctx, desc)
	case err != nil:
		return err
	case s.dir.has(datadir.ForcedFile) && desc.Recovering == 0 && s.hasQuorum(ctx, desc, found):
		s.cfg.Logger.Warn("--force-new-cluster is ignored: the last start had it too, and the " +
			"cluster has a quorum. Remove the flag")
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case len(found.Missing) > 0:
		return kv.Invalid("force-new-cluster: %s lacks %d of the cluster's shards, whose keys "+
			"would be lost: see miruvor recover --help", s.dir.path, len(found.Missing))
	}
	s.cfg.Cluster.Recorded = false // the new cluster has yet to learn the node's address
	switch _, err := repair.Recover(s.dir.path); {
	case errors.Is(err, datadir.ErrNoCopy):
		return fmt.Errorf("force-new-cluster: %w. miruvor recover %s --accept-data-loss does "+
			"what this flag does, so start without the flag after it", err, s.dir.path)
	case err != nil:
		return err
	}
	s.cfg.Logger.Warn("--force-new-cluster has made this node a cluster of its own",
		"kept_in", datadir.KeptCopies(s.dir.path))
	return nil
}

// quorumWait is how long a repeated --force-new-cluster waits for the other voters.
const quorumWait = 10 * timing.Commit

// hasQuorum reports whether a quorum of the node's cluster answers in time.
func (s *start) hasQuorum(ctx context.Context, own *datadir.Description, c repair.Contents) bool {
	wait := cmp.Or(s.quorumWait, s.cfg.Timers.Duration(quorumWait))
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	voters := slices.DeleteFunc(c.Nodes, func(n placement.Node) bool {
		return n.ID != own.Node && (n.Name == "" || n.State != placement.NodeMember)
	})
	answered := map[kv.NodeID]bool{own.Node: true}
	hasAnswered := func(n placement.Node) bool {
		if !answered[n.ID] {
			r := s.report(ctx, n.Peer)
			answered[n.ID] = r.Cluster == own.Cluster && r.Founding.Exists()
		}
		return answered[n.ID]
	}
	return repeat(ctx, func() bool { return verdict.HasMajority(voters, hasAnswered) })
}

// forceUnfounded repeats a takeover whose other members have never come, alone.
func (s *start) forceUnfounded(ctx context.Context, desc *datadir.Description) error {
	if desc.Restored == nil || len(desc.Founders()) == 1 {
		return nil // etcd too ignores the flag without data
	}
	if !s.dir.has(datadir.TakeoverDir, snapshotFile) {
		return kv.Invalid("force-new-cluster: %s was restored for several members, and has never "+
			"served. Restore the backup again, for this member alone", s.dir.path)
	}
	if err := s.dir.makeEtcdDir(); err != nil {
		return err
	}
	err := s.dir.rename(s.dir.join(datadir.TakeoverDir, snapshotFile),
		etcddir.DatabaseIn(s.dir.join(datadir.EtcdDir)))
	if err != nil {
		return err
	}
	return s.takeOver(ctx)
}
