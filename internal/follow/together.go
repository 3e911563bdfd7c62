package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// inTenant calls f with the Store of a cluster's tenant, and names that in the error.
func (s *Store) inTenant(ctx context.Context, shard *placement.Shard, f func(*Store) error) error {
	t, err := s.cfg.Host.Follower(ctx, shard.ID)
	if err == nil {
		err = f(t)
	}
	if err != nil {
		return kv.Because(err, "tenant %s: %v", shard.Tenant.Name, err)
	}
	return nil
}

// eachTenant calls f for the chosen tenants that are not lost, also if some fail. It returns the
// shards for which f has returned true, and one of the errors.
func (s *Store) eachTenant(
	ctx context.Context, chosen func(*placement.Tenant) bool, f func(*Store) (bool, error),
) ([]kv.ShardID, error) {
	shards := s.tenantsWith(func(e *placement.Tenant) bool { return !e.Lost && chosen(e) })
	found, errs := make([]kv.ShardID, len(shards)), make([]error, len(shards))
	_ = s.each(len(shards), func(i int) error {
		errs[i] = s.inTenant(ctx, &shards[i], func(t *Store) error {
			ok, err := f(t)
			if ok {
				found[i] = shards[i].ID
			}
			return err
		})
		return nil
	})
	return slices.DeleteFunc(found, func(id kv.ShardID) bool { return id == 0 }), cmp.Or(errs...)
}

func (s *Store) tenantsWith(chosen func(*placement.Tenant) bool) []placement.Shard {
	isOther := func(shard placement.Shard) bool { return !chosen(shard.Tenant) }
	return slices.DeleteFunc(slices.Clone(s.shardMap().Tenants), isOther)
}

// isInCatalog chooses the tenants that a standby promotes.
func isInCatalog(e *placement.Tenant) bool { return e.State.IsCurrent() || e.IsUnopened() }

// isNoJob also chooses detached shards. They serve if the record of users lists them.
func isNoJob(e *placement.Tenant) bool { return isInCatalog(e) || e.State == placement.Detached }

var errForcing = kv.Because(kv.ErrNotReady, "its promotion is not finished")

// alignTenants returns nil once all tenants are in the cluster's state.
func (s *Store) alignTenants(ctx context.Context) error {
	if s.cfg.Host == nil {
		return nil
	}
	cluster, err := s.read(ctx)
	if err == nil {
		err = s.cfg.Host.RefreshMap(ctx)
	}
	if err != nil {
		return err
	}
	lost, err := s.eachTenant(ctx, isNoJob, func(t *Store) (bool, error) {
		entry := t.entry() // it is not nil if align succeeds
		switch r, err := t.align(ctx); {
		case err != nil || cluster.Mode.Replays():
			return false, err
		case r.Tied && r.Mode.Replays():
			return false, errForcing
		default:
			return entry.IsUnopened() || !r.isWhole() && r.Access == nil && isInCatalog(entry), nil
		}
	})
	if len(lost) > 0 {
		s.cfg.Log.Error("tenants without a whole copy are lost", "shards", lost, event.Promotion)
		err = cmp.Or(s.cfg.Host.ChangeMap(ctx, tenancy.Lose(lost)), err)
	}
	return err
}

// keepAligned runs alignTenants on the leader, for each record of the cluster.
func (s *Store) keepAligned(ctx context.Context) {
	var aligned uint64
	for pause := stepPause; s.rest(ctx, pause); {
		r, err := s.known.Load(), error(nil)
		// A deposed leader's map may arrive after the promotion.
		if s.leads() && s.hasTenants() && (r.Epoch > aligned ||
			!r.Mode.Replays() && len(s.tenantsWith((*placement.Tenant).IsUnopened)) > 0) {
			if err = s.alignTenants(ctx); err == nil {
				aligned = r.Epoch
			}
		}
		if pause = pollPause; r.Mode.Replays() && err == nil {
			pause = stepPause
		}
		if ctx.Err() == nil && !errors.Is(err, errForcing) {
			s.report(taskTenants, err)
		}
	}
}

// checkFencer refuses the fence of a follower that would leave the tenants behind.
func (s *Store) checkFencer(ctx context.Context) error {
	if s.hasTenants() && !auth.IsStandby(ctx) {
		return kv.Invalid("a cluster with tenants is fenced as a whole only by a standby that " +
			"has its tenants too")
	}
	return nil
}

// eachFollowing calls f for the tenants that the source serves. It repeats that for a tenant that
// is about to follow, for up to stallMax.
func (s *Store) eachFollowing(ctx context.Context, f func(*Store) error) error {
	c, began := s.catalog.Load(), s.cfg.Runtime.Now()
	if c == nil || c.Contents == nil {
		return nil
	}
	if err := s.cfg.Host.RefreshMap(ctx); err != nil {
		return err
	}
	isServed := func(e *placement.Tenant) bool {
		theirs := c.Find(&e.Settings)
		return isInCatalog(e) && (theirs == nil || !theirs.Lost)
	}
	_, err := s.eachTenant(ctx, isServed, func(t *Store) (bool, error) {
		for {
			err := f(t)
			if !errors.Is(err, errNotWhole) && !errors.Is(err, errSuperseded) ||
				s.since(began) > stallMax || !s.cfg.Runtime.Sleep(ctx, stepPause) {
				return false, err
			}
		}
	})
	return err
}

// drainTenants returns once the tenants have all of a source with the fence f.
func (s *Store) drainTenants(ctx context.Context, f fenceID) error {
	return s.eachFollowing(ctx, func(t *Store) error { return t.drain(ctx, f) })
}

// awaitTenants waits until the tenants have followed the cluster's promotion.
func (s *Store) awaitTenants(ctx context.Context) error {
	for began := s.cfg.Runtime.Now(); ; {
		err := s.alignTenants(ctx)
		if err == nil {
			return nil
		}
		if s.since(began) > promotionMax || !s.cfg.Runtime.Sleep(ctx, pollPause/4) {
			return fmt.Errorf("%w: the cluster is promoted, and its tenants follow as soon as "+
				"they can; ask again: %s", kv.ErrUncertain, err.Error())
		}
	}
}

// countTenants returns the number of tenants with a whole copy, and the names of the others.
func (s *Store) countTenants(ctx context.Context) (whole int, lost []string) {
	shards := s.tenantsWith(isInCatalog)
	for i := range shards {
		if !s.hasWhole(ctx, &shards[i]) {
			lost = append(lost, shards[i].Tenant.Name)
		}
	}
	slices.Sort(lost)
	return len(shards) - len(lost), lost
}

// hasWhole reports whether a tenant is known to have a whole copy.
func (s *Store) hasWhole(ctx context.Context, shard *placement.Shard) bool {
	t, err := s.cfg.Host.Follower(ctx, shard.ID)
	if err != nil || shard.Tenant.IsUnopened() {
		return false
	}
	r, err := t.refresh(ctx)
	return err == nil && r.isWhole() && (r.Epoch > 0 || s.known.Load().Mode == wire.ModePrimary)
}

// tenantVerdicts returns the verdicts of a standby's tenants by their names, and their highest lag
// in seconds. It does not block.
func (s *Store) tenantVerdicts() (all map[string]*kv.Verdict, lag float64) {
	all = map[string]*kv.Verdict{}
	ended, end := context.WithCancel(context.Background())
	end()
	for _, shard := range s.tenantsWith(isInCatalog) {
		if shard.Tenant.Lost { // at the source too
			continue
		}
		o := &kv.Verdict{Obstacles: []string{errNotWhole.Error()}}
		if t, err := s.cfg.Host.Follower(ended, shard.ID); err == nil {
			if st := t.Report().Status; st != nil && st.Verdict != nil {
				o, lag = st.Verdict, max(lag, st.LagSeconds)
			}
		}
		o.Forceable = true // without this tenant, if need be
		all[shard.Tenant.Name] = o
	}
	return all, lag
}

// meetTenants starts the loops of the tenants that have no replica on this node.
func (s *Store) meetTenants(ctx context.Context) {
	_, _ = s.eachTenant(ctx, isInCatalog, func(t *Store) (_ bool, err error) {
		if r := t.known.Load(); r == nil || !r.Tied {
			_, err = t.read(ctx) // its verdict shows a failure
		}
		return false, err
	})
}
