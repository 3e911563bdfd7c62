package auth

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sort"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

var (
	defaultTenant = &Tenant{}

	errTenantChanged = kv.Because(kv.ErrStopped, "the tenant has changed meanwhile; try again")
	errHandover      = kv.Because(kv.ErrNotReady, "the keys are passing to another shard")
	// errCallersUnknown follows a restore without users.
	errCallersUnknown = kv.Invalid("the cluster has tenants, and serves no keys until it can " +
		`tell their callers apart: run "miruvor user add root --role root" and ` +
		`"miruvor auth enable", and give each tenant a user with "miruvor tenant set --for"`)
)

func errAcross(a, b *Tenant) error {
	return kv.Invalid("the request spans the tenants %q and %q; ask for the keys of one, or "+
		"choose it with miruvor --tenant", a.label(), b.label())
}

func errForeignLease(t *Tenant) error {
	return kv.Invalid("the key belongs to the tenant %q, and needs a lease that was granted there",
		t.label())
}

func (t *Tenant) label() string { return cmp.Or(t.Name, DefaultTenant) }

// hasOwnKeys reports whether the tenant has a key space of its own.
func (t *Tenant) hasOwnKeys() bool { return t.Name != "" && len(t.Prefix) == 0 }

func (t *Tenant) inHandover() bool { return t.Handover != Handover{} }

func (t *Tenant) metered() meter.Tenant { return meter.Tenant{Name: t.Name, Shard: t.Shard} }

// routes finds the tenants of some tables.
type routes struct {
	tables *Tables
	// prefixes are in the order of their keys.
	prefixes []prefixRoute
}

type prefixRoute struct {
	keys   kv.Range
	tenant *Tenant
}

func newRoutes(t *Tables) *routes {
	r := &routes{tables: t}
	for i := range t.Tenants {
		if e := &t.Tenants[i]; len(e.Prefix) > 0 {
			r.prefixes = append(r.prefixes, prefixRoute{kv.PrefixRange(e.Prefix), e})
		}
	}
	slices.SortFunc(r.prefixes, func(a, b prefixRoute) int {
		return bytes.Compare(a.keys.Start, b.keys.Start)
	})
	return r
}

// named returns a tenant, or nil.
func (t *Tables) named(name string) *Tenant {
	if name == "" || name == DefaultTenant {
		return defaultTenant
	}
	if i, found := t.findTenant(name); found {
		return &t.Tenants[i]
	}
	return nil
}

// owners returns two of the tenants that have keys of a range, or the only one twice.
func (r *routes) owners(keys kv.Range) (first, second *Tenant) {
	rest := r.prefixes[sort.Search(len(r.prefixes), func(i int) bool {
		end := r.prefixes[i].keys.End
		return end == nil || bytes.Compare(end, keys.Start) > 0
	}):]
	switch {
	case len(rest) > 0 && rest[0].keys.ContainsRange(keys):
		return rest[0].tenant, rest[0].tenant
	case len(rest) > 1 && rest[1].keys.Overlaps(keys):
		return rest[0].tenant, rest[1].tenant
	case len(rest) > 0 && rest[0].keys.Overlaps(keys):
		return defaultTenant, rest[0].tenant
	}
	return defaultTenant, defaultTenant
}

// target has the keys of a call. The zero target is a call without keys.
type target struct {
	keys *kv.Range
	txn  *kv.TxnRequest
	// stale accepts an expired view.
	stale bool
}

// each calls f with each range, and with its put if it has one, until f returns an error.
func (q target) each(f func(kv.Range, *kv.PutRequest) error) (err error) {
	if q.keys != nil {
		return f(*q.keys, nil)
	}
	if q.txn == nil {
		return nil
	}
	for _, c := range q.txn.Compares {
		if err := f(c.Keys(), nil); err != nil {
			return err
		}
	}
	for _, branch := range [...][]kv.Op{q.txn.Success, q.txn.Failure} {
		for _, op := range branch {
			switch {
			case op.Range != nil:
				err = f(op.Range.Range, nil)
			case op.Delete != nil:
				err = f(op.Delete.Range, nil)
			case op.Put != nil:
				err = f(kv.PointRange(op.Put.Key), op.Put)
			default:
				err = target{txn: op.Txn}.each(f)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// route returns the tenant for a call of a user, who may have asked for one by name.
func (r *rights) route(u *User, asked string, q target) (*Tenant, error) {
	home := r.home
	if asked != "" {
		switch home = r.routes.tables.named(asked); {
		case home != r.home && !r.root:
			return nil, denied(u, "choose a tenant: that needs the role root")
		case home == nil:
			return nil, noTenant(asked)
		}
	}
	switch {
	case home.inHandover():
		return nil, errHandover
	case home.hasOwnKeys() || len(r.routes.prefixes) == 0:
		return home, nil
	case asked != "":
		return r.routeByKeys(home, q)
	}
	t, err := r.routeByKeys(nil, q)
	return cmp.Or(t, home), err
}

// routeByKeys returns the one tenant that has all keys of a call. A tenant that was chosen serves
// any range with the keys that it has, but stores no keys of others.
func (r *rights) routeByKeys(chosen *Tenant, q target) (*Tenant, error) {
	found := chosen
	err := q.each(func(keys kv.Range, put *kv.PutRequest) error {
		if chosen != nil && put == nil {
			return nil
		}
		first, second := r.routes.owners(keys)
		switch found = cmp.Or(found, first); {
		case first.inHandover() || second.inHandover():
			return errHandover
		case first != second:
			return errAcross(first, second)
		case first != found:
			return errAcross(found, first)
		case put != nil && put.Lease != 0 && found != r.home && !r.root:
			return errForeignLease(found)
		}
		return nil
	})
	return found, err
}

// enter routes a call, and binds its request to the tenant.
func (r *rights) enter(ctx context.Context, u *User, q target) (*Tenant, error) {
	s := sessionOf(ctx)
	t, err := r.route(u, s.credentials().Tenant, q)
	if err != nil {
		return nil, err
	}
	if t != r.home {
		meter.From(ctx).SetUser(u.Name, t.metered())
	}
	return t, s.bind(t, r.home)
}

// admit is check for a call that goes to a tenant, which it returns. Permissions come first, so
// that an error names a tenant only to those who may use its keys.
func (k *Keeper) admit(
	ctx context.Context, q target, allowed func(*User, *rights) error,
) (t *Tenant, err error) {
	if !k.Open() {
		err = untilHandedOver(ctx, func() error {
			return k.check(ctx, q.stale, func(u *User, r *rights) (err error) {
				if err = allowed(u, r); err == nil {
					t, err = r.enter(ctx, u, q)
				}
				return err
			})
		})
	}
	if t != nil || err != nil {
		return t, err
	}
	if !k.mayLeaveDefault(ctx) || originOf(ctx).isNode {
		return cmp.Or(sessionOf(ctx).tenant(), defaultTenant), nil
	}
	if k.HasTenants() {
		return nil, errCallersUnknown
	}
	if asked := sessionOf(ctx).credentials().Tenant; asked != DefaultTenant {
		return nil, noTenant(asked)
	}
	return defaultTenant, nil
}

func (k *Keeper) admitRead(ctx context.Context, keys kv.Range, stale bool) (*Tenant, error) {
	return k.admit(ctx, target{keys: &keys, stale: stale}, func(u *User, r *rights) error {
		return mayRead(u, r, keys)
	})
}

// untilHandedOver calls try again while it returns errHandover, for about newestTimeout.
func untilHandedOver(ctx context.Context, try func() error) error {
	for range newestTimeout / retryInterval {
		if err := try(); !errors.Is(err, errHandover) {
			return err
		}
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			return errHandover
		}
	}
	return errHandover
}
