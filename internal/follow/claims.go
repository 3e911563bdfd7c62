package follow

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

// catchUpFor is catchUp for a read of keys. Once a tenant of the source has claimed them, their
// writes no longer show in the default tenant's revision. So the read is held until that tenant is
// here, and then gets kv.ErrRerouted.
func (l link) catchUpFor(
	ctx context.Context, keys kv.Range, at kv.Revision,
) (head kv.Revision, err error) {
	routed := kv.RouteOf(ctx)
	if routed == 0 || !l.mayHaveOwners() { // without a user, no request reaches a tenant
		return l.catchUp(ctx, at)
	}
	var unknown error
	l.store.cfg.Runtime.Parallel(
		func() { head, err = l.catchUp(ctx, at) },
		func() { unknown = l.checkOwners(ctx, keys) },
	)
	if tenancy.ChangesOf(l.store.shardMap(), kv.DefaultTenant).Reroute(routed, keys) {
		return 0, kv.ErrRerouted
	}
	return head, cmp.Or(unknown, err)
}

// mayHaveOwners reports whether the source may be a cluster that lists its tenants.
func (l link) mayHaveOwners() bool {
	s := l.store
	_, isHost := l.Source.(HostSource)
	return isHost && s.cfg.Host != nil && s.sharesUsers(l.record) && s.mirrorsShares()
}

// checkOwners returns a transient error if the source has some keys in a tenant that is not here.
func (l link) checkOwners(ctx context.Context, keys kv.Range) error {
	if len(keys.Start)+len(keys.End) > kv.ShortKeyBytes { // they might exceed a request
		keys = kv.Range{}
	}
	c, err := l.Source.(HostSource).Catalog(ctx, Poll{Keys: &keys})
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	if err != nil {
		return err
	}
	own := ownersOf(l.store.shardMap(), keys)
	isMissing := func(id kv.TenantID) bool { return !slices.Contains(own, id) }
	if slices.ContainsFunc(c.Owners, isMissing) {
		return kv.Because(kv.ErrNoLeader, "the keys have passed to a tenant that is not here yet")
	}
	return nil
}

// tellOwners answers a Poll with keys. A standby first makes sure that it knows all owners.
func (s *Store) tellOwners(ctx context.Context, keys kv.Range) (*Catalog, error) {
	tell := func(*record) (*Catalog, error) {
		err := s.cfg.Host.RefreshMap(ctx)
		return &Catalog{Owners: ownersOf(s.shardMap(), keys)}, err
	}
	return route(ctx, s, tell, func(l link) (*Catalog, error) {
		if l.mayHaveOwners() {
			if err := l.checkOwners(ctx, keys); err != nil {
				return nil, err
			}
		}
		return tell(l.record)
	})
}

// ownersOf returns the tenants whose prefixes have some of the keys.
func ownersOf(m *placement.Map, keys kv.Range) (ids []kv.TenantID) {
	for i := range m.Tenants {
		e := m.Tenants[i].Tenant
		if e.State.IsCurrent() && len(e.Prefix) > 0 && kv.PrefixRange(e.Prefix).Overlaps(keys) {
			ids = append(ids, e.ID)
		}
	}
	return ids
}
