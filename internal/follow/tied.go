package follow

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// errTied refuses a command for a tenant that is fenced or follows together with its cluster.
var errTied = kv.Invalid("the tenant follows, is fenced and is promoted together with its " +
	"cluster; name no tenant")

// isWhole reports whether the keys are those of some revision, or will be without the source.
func (r *record) isWhole() bool { return r.Mode != wire.ModeCopying || r.Staged > 0 }

// alignedTo returns the next record of a tenant on the way to its cluster's state, or nil.
//
//	the cluster   the tenant
//	follows       follows the source's tenant with its ID
//	is promoted   is promoted: as it is if the promotion has drained it since the last of the
//	              recoveries, and else by force. Without a whole copy it is untied, and stays in
//	              the mode of copying
//	is fenced     has the same fence, unless it has a source or a fence of its own
//	is a primary  takes writes, and is untied
func (r *record) alignedTo(cluster *record, entry *placement.Tenant, recoveries uint64) *record {
	next := &record{Epoch: r.Epoch, Generation: r.Generation}
	switch follows := r.Tied && r.Mode.Replays(); {
	case r.Tied && r.Forced && r.Mode == wire.ModePrimary: // the cluster watches the old source
	case cluster.Mode.Replays():
		if follows || !entry.State.IsCurrent() && !entry.IsUnopened() {
			return nil
		}
		next.Mode, next.Tied, next.Source, next.Named = wire.ModeFollowing, true, cluster.Source,
			r.Epoch+1
		if entry.IsUnopened() || r.Mode == wire.ModeCopying {
			next.Mode = wire.ModeCopying
		}
	case follows:
		return r.promotedWith(cluster, recoveries)
	case cluster.Mode != wire.ModePrimary:
		return r.fencedWith(cluster)
	case !r.Tied:
		return nil
	}
	return next
}

func (r *record) promotedWith(cluster *record, recoveries uint64) *record {
	next := &record{Epoch: r.Epoch, Generation: r.Generation}
	switch {
	case r.Forced || r.Staged > 0: // its leader goes on
		return nil
	case r.Mode == wire.ModeCopying:
		next.Mode = wire.ModeCopying
	case r.Drained == 0 || r.Drained != cluster.Fence || cluster.Loss != nil,
		r.PromotingAfter < recoveries:
		*next = *r
		next.Forced, next.Session, next.Generation = true, 0, r.Epoch+1
	}
	return next
}

// fencedWith takes the steps of fenceSelf, and records the last.
func (r *record) fencedWith(cluster *record) *record {
	next := *r
	switch {
	case r.Mode == wire.ModePrimary:
		next = r.draining(cluster.Fence)
		next.Tied = true
	case !r.Tied || r.Drained == cluster.Fence:
		return nil
	case r.Mode == wire.ModeDraining:
		next.Mode = wire.ModeFenced
	default:
		next.Fence, next.Drained = cluster.Fence, cluster.Fence
	}
	return &next
}

// align brings a tenant into its cluster's state, and returns its record. Any node may call it at
// any time: it reads the cluster's record second, so a step is never older than the one before.
func (s *Store) align(ctx context.Context) (*record, error) {
	r, err := s.read(ctx)
	for err == nil {
		cluster, unread := s.cfg.Cluster.read(ctx)
		entry := s.entry()
		if unread != nil || entry == nil {
			return nil, cmp.Or(unread, kv.ErrTenantNotFound)
		}
		next := r.alignedTo(cluster, entry, s.recoveries())
		if next == nil {
			break
		}
		if r.Mode == wire.ModeDraining {
			_, err = s.Node.Leases(ctx) // waits for the revocations that have begun
		}
		if err == nil {
			r, err = s.write(ctx, *next)
		}
		if errors.Is(err, errSuperseded) {
			r, err = s.read(ctx)
		}
	}
	return r, err
}

// isBehindCluster reports whether a tied tenant has a step to take. It does not block.
func (s *Store) isBehindCluster(r *record) bool {
	if !r.Tied {
		return false
	}
	cluster, entry := s.cfg.Cluster.known.Load(), s.entry()
	return cluster != nil && entry != nil && r.alignedTo(cluster, entry, s.recoveries()) != nil
}

// awaitsCluster reports whether a tenant's cluster may have to follow, or has stepped down before
// the tenant. own is the mode under which a request runs: the node may have applied a fence that
// the tenant's leader has not.
func (s *Store) awaitsCluster(own wire.Mode) bool {
	mode, epoch := s.cfg.Cluster.Mode()
	known := s.cfg.Cluster.known.Load()
	// A node may hear of the tenant's promotion before the cluster's.
	isPromoted := mode.Replays() && known != nil && known.Fence != 0 && known.state() != kv.Fenced
	return s.cfg.Cluster.isNew(mode, epoch) ||
		own.TakesWrites() && mode != wire.ModePrimary && !isPromoted
}

// isPromoting reports whether a promotion holds the writes of r's clients.
func (s *Store) isPromoting(r *record) bool {
	if !r.Tied || !r.Mode.Replays() {
		return r.state() == kv.Promoting
	}
	cluster := s.cfg.Cluster.known.Load()
	return cluster != nil && cluster.state() != kv.Following
}

// entry returns a tenant's entry in the node's map, or nil.
func (s *Store) entry() *placement.Tenant {
	if shard := s.cfg.Cluster.shardMap().Shard(s.tenant.Shard()); shard != nil {
		return shard.Tenant
	}
	return nil
}

// tiedSource is the source of a tied tenant.
type tiedSource struct {
	Source
	follower kv.ClusterID
}

// dialTied is Config.Dial for a tied tenant.
func (s *Store) dialTied() (Source, error) {
	cluster := s.cfg.Cluster
	r := cluster.known.Load()
	if r == nil || len(cluster.endpoints(r)) == 0 {
		return nil, kv.Because(kv.ErrNoLeader, "this node does not know the cluster's source yet")
	}
	source, err := cluster.sourceFor(r)
	if err == nil {
		source, err = s.counterpartIn(source)
	}
	return tiedSource{source, cluster.Standing().Cluster}, err
}

// counterpartIn returns the tenant with this one's name and ID in another cluster.
func (s *Store) counterpartIn(cluster Source) (Source, error) {
	entry := s.entry()
	host, ok := cluster.(HostSource)
	if !ok || entry == nil {
		return nil, kv.ErrTenantNotFound
	}
	return host.Tenant(auth.ExactTenant(entry.Name, entry.ID)), nil
}

// Alarms omits the fences of the tenant's own cluster, which raises and lifts them.
func (s tiedSource) Alarms(ctx context.Context) ([]kv.Alarm, error) {
	alarms, err := s.Source.Alarms(ctx)
	return slices.DeleteFunc(alarms, func(a kv.Alarm) bool {
		return fenceOf(a).isOf(s.follower)
	}), err
}

// drain returns once a tied tenant has all of its source, which has the fence f.
func (s *Store) drain(ctx context.Context, f fenceID) error {
	r, err := s.align(ctx)
	if err != nil || r.Drained == f {
		return err
	}
	l, err := s.linkWhole(ctx, r)
	if err != nil {
		return err
	}
	switch alarms, err := l.Source.(tiedSource).Source.Alarms(ctx); {
	case err != nil:
		return err
	case !slices.Contains(alarms, f.alarm()):
		return kv.Invalid("the fence does not stand there; finish its own move first")
	}
	rest := session{driver: &driver{Store: s}, link: l, anywhere: true, floor: kv.FirstRevision}
	if rest.position, err = l.catchUp(ctx, 0); err != nil {
		return err
	}
	// The new epoch ends a poll of leases from before the fence.
	if rest.link.record, err = s.write(ctx, *r); err != nil {
		return err
	}
	if err := rest.mirrorFrozen(ctx); err != nil {
		return err
	}
	next := *rest.link.record
	next.Drained, next.PromotingAfter = f, s.recoveries()
	_, err = s.write(ctx, next)
	return err
}

// mirrorFrozen is reconcile for a fenced source whose keys are here. It needs no watch.
func (s *session) mirrorFrozen(ctx context.Context) error {
	if err := s.loadLeases(ctx); err != nil {
		return err
	}
	ended, err := s.grantListed(ctx)
	if err == nil {
		err = s.revokeEnded(ctx, ended)
	}
	if err == nil {
		err = s.mirrorFloor(ctx)
	}
	return err
}

// linkWhole is linkFor for the promotion of a tied tenant.
func (s *Store) linkWhole(ctx context.Context, r *record) (link, error) {
	if !r.forwards() || r.Cluster == 0 {
		return link{}, errNotWhole
	}
	return s.linkFor(ctx, r)
}

var errNotWhole = kv.Because(kv.ErrNotReady, "it has no whole copy of its source yet")
