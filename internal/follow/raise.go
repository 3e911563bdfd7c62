package follow

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// isRaising reports whether the Store's tenant has to wait for the raise of revisions that follows
// a restore or a recovery. It serves no client then. It does not block.
func (s *Store) isRaising() bool {
	tenant := kv.DefaultTenant
	if s.tenant != nil {
		tenant = s.tenant.Shard()
	}
	return cmp.Or(s.cfg.Cluster, s).shardMap().Raising().Holds(tenant)
}

// keepRaising lets the system shard's leader raise revisions until no tenant waits. It runs beside
// the cluster's other steps, since a tenant may stay down for long.
func (s *Store) keepRaising(ctx context.Context) {
	for s.shardMap().Raising() != nil && ctx.Err() == nil {
		var err error
		if s.leads() {
			err = s.raiseRevisions(ctx)
		}
		if ctx.Err() == nil {
			s.report(taskRaise, err)
		}
		s.cfg.Runtime.Sleep(ctx, stepPause)
	}
	s.report(taskRaise, nil)
}

// raiseRevisions asks each waiting tenant for its revision once. It raises those that have answered
// in batches, one for each pollPause, so that a tenant that is down does not hold up the others.
func (s *Store) raiseRevisions(ctx context.Context) error {
	m := s.shardMap()
	raise, tenants := m.Raising(), m.Unraised()
	if raise == nil {
		return nil
	}
	if !raise.Recovered && s.revisionOfTime() == 0 {
		return errNoTime
	}
	now, _ := s.cfg.Time()
	var mu sync.Mutex
	var allAsked atomic.Bool
	var unread, unraised error
	chosen := map[kv.ShardID]kv.Revision{}
	choose := func(tenant kv.ShardID) error {
		var first kv.Revision
		err := s.inRaised(ctx, raise, tenant, func(t *Store) error {
			head, err := t.Node.Range(ctx, kv.RangeRequest{Limit: 1, KeysOnly: true})
			first = firstRevision(raise, head.Revision, now)
			return err
		})
		if err == nil {
			mu.Lock()
			defer mu.Unlock()
			chosen[tenant] = first
		}
		return err
	}
	s.cfg.Runtime.Parallel(func() {
		_, unread = s.tryEach(tenants, choose)
		allAsked.Store(true)
	}, func() {
		for isLast := false; !isLast && ctx.Err() == nil; {
			for i := 0; i < int(pollPause/holdStep) && !allAsked.Load(); i++ {
				s.cfg.Runtime.Sleep(ctx, holdStep)
			}
			isLast = allAsked.Load()
			mu.Lock()
			batch := chosen
			chosen = map[kv.ShardID]kv.Revision{}
			mu.Unlock()
			if err := s.raiseBatch(ctx, batch); err != nil {
				unraised = err
			}
		}
	})
	return cmp.Or(unraised, unread)
}

// raiseBatch raises some tenants, and lets them serve. It records their first revisions before it
// uses them, so a second leader, or a deposed one, repeats the same.
func (s *Store) raiseBatch(ctx context.Context, chosen map[kv.ShardID]kv.Revision) error {
	if len(chosen) == 0 {
		return nil
	}
	err := s.cfg.Host.ChangeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		return m.ChooseRaise(chosen), nil
	})
	if err == nil {
		err = s.cfg.Host.RefreshMap(ctx)
	}
	raise := s.shardMap().Raising()
	if err != nil || raise == nil {
		return err
	}
	raised, err := s.tryEach(slices.Sorted(maps.Keys(chosen)), func(tenant kv.ShardID) error {
		return s.inRaised(ctx, raise, tenant, func(t *Store) (err error) {
			switch to := raise.To[tenant]; {
			case to == 0: // the tenant needs no raise, or another leader has finished it
			case raise.Recovered:
				_, err = t.Node.BumpRevision(ctx, to)
			default:
				err = kv.SkipTo(ctx, t.Node, to)
			}
			return err
		})
	})
	if len(raised) == 0 {
		return err
	}
	if raised[0] == kv.DefaultTenant {
		s.cfg.Log.Info("raised the revisions above those of the old cluster", event.Repair,
			"revision", int64(raise.To[kv.DefaultTenant]))
	}
	unfinished := s.cfg.Host.ChangeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		return m.FinishRaise(raised), nil
	})
	return errors.Join(err, unfinished)
}

// tryEach calls do for all tenants, perhaps in parallel. It returns those for which do has
// succeeded, and one of the errors.
func (s *Store) tryEach(
	tenants []kv.ShardID, do func(kv.ShardID) error,
) (done []kv.ShardID, _ error) {
	errs := make([]error, len(tenants))
	_ = s.each(len(tenants), func(i int) error {
		errs[i] = do(tenants[i])
		return nil
	})
	for i, tenant := range tenants {
		if errs[i] == nil {
			done = append(done, tenant)
		}
	}
	return done, cmp.Or(errs...)
}

// inRaised calls do with a tenant's Store, unless the tenant is deleted or lost. After a recovery
// it also leaves out the shards of unfinished jobs, and all that assign no revisions.
func (s *Store) inRaised(
	ctx context.Context, raise *placement.Raise, tenant kv.ShardID, do func(*Store) error,
) error {
	ifAssigning := func(t *Store) error {
		if raise.Recovered {
			if r, err := t.read(ctx); err != nil || r.Mode != wire.ModePrimary {
				return err
			}
		}
		return do(t)
	}
	if tenant == kv.DefaultTenant {
		return ifAssigning(s)
	}
	shard := s.shardMap().Shard(tenant)
	if shard == nil || shard.Tenant.Lost || raise.Recovered && !isNoJob(shard.Tenant) {
		return nil
	}
	return s.inTenant(ctx, shard, ifAssigning)
}

// firstRevision returns the revision to which a raise takes a store that is at head.
func firstRevision(raise *placement.Raise, head kv.Revision, now time.Time) kv.Revision {
	floor := kv.RevisionOfTime(now)
	switch {
	case !raise.Recovered:
		return min(kv.RevisionAfter(head, raise.Taken, now), kv.BumpMax)
	case floor > kv.BumpMax/2: // a wrong clock must not hold up a recovery, whose plan has skipped
		return 0
	case raise.Planned == 0:
		return floor
	}
	return min(floor+max(head-raise.Planned, 0), kv.BumpMax) // it keeps a lead over the time
}

var errNoTime = errors.New("most nodes' clocks must agree, and show today's date. Set them, or " +
	"restore again with a --bump-revision")

// revisionOfTime returns kv.RevisionOfTime, or 0 unless most nodes agree on a plausible time.
func (s *Store) revisionOfTime() kv.Revision {
	now, agreed := cmp.Or(s.cfg.Cluster, s).cfg.Time()
	if floor := kv.RevisionOfTime(now); agreed && floor <= kv.BumpMax/2 {
		return floor
	}
	return 0
}
