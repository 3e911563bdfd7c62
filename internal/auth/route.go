package auth

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/sched"
)

var (
	defaultTenant = tenancy.Default

	errTenantChanged = kv.Because(kv.ErrStopped, "the tenant has changed meanwhile; try again")
	errPaused        = kv.Because(kv.ErrNotReady, "%v", kv.ErrRerouted)
	// errCallersUnknown follows a restore without users.
	errCallersUnknown = kv.Invalid("the cluster has tenants, and serves no keys until it can " +
		`tell their callers apart: run "miruvor user add root --role root" and ` +
		`"miruvor auth enable", and give each tenant a user with "miruvor tenant set --for"`)
)

func errForeignLease(t *Tenant) error {
	return kv.Invalid("the key belongs to the tenant %q, and needs a lease that was granted "+
		"there; name that tenant, such as by miruvor --tenant", t.Label())
}

func metered(t *Tenant) meter.Tenant { return meter.Tenant{Name: t.Name, Shard: t.Shard} }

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
		switch home = r.chosen(asked); {
		case home != r.home && !r.root:
			return nil, denied(u, "choose a tenant: that needs the role root")
		case home == nil:
			return nil, tenancy.NotFound(asked)
		}
	}
	switch {
	case home.Paused || r.paused || r.isHeld():
		return nil, kv.ErrRerouted
	case home.HasOwnKeys() || !r.view.catalog.HasPrefixes():
		return home, nil
	case asked == StandbyTenant && q.txn != nil:
		return r.routeForwarded(q)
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
	err := q.each(func(keys kv.Range, put *kv.PutRequest) (err error) {
		if chosen != nil && put == nil {
			return nil
		}
		found, err = r.view.catalog.Route(found, keys)
		if err == nil && put != nil && put.Lease != 0 && found != r.home && !r.root {
			return errForeignLease(found)
		}
		return err
	})
	return found, err
}

// enter routes a call, and binds its request to the tenant.
func (r *rights) enter(ctx context.Context, u *User, q target) (*Tenant, error) {
	s := sessionOf(ctx)
	t, err := r.route(u, s.asked(), q)
	if err == nil {
		err = s.noteMayJoin(u, r)
	}
	if err != nil {
		return nil, err
	}
	if t != r.home {
		meter.From(ctx).SetUser(u.Name, metered(t))
	}
	return t, s.bind(t, r)
}

// admit is tryAdmit until the call is routed.
func (k *Keeper) admit(
	ctx context.Context, q target, allowed func(*User, *rights) error,
) (t *Tenant, err error) {
	err = k.untilRouted(ctx, func() (err error) {
		t, err = k.tryAdmit(ctx, q, allowed)
		return err
	})
	return t, err
}

// tryAdmit is check for a call that goes to a tenant, which it returns. Permissions come first, so
// that an error names a tenant only to those who may use its keys.
func (k *Keeper) tryAdmit(
	ctx context.Context, q target, allowed func(*User, *rights) error,
) (t *Tenant, err error) {
	if !k.Open() {
		stale := q.stale && (q.keys == nil || k.readsByLastView(ctx))
		err = k.check(ctx, stale, func(u *User, r *rights) (err error) {
			if err = allowed(u, r); err == nil {
				t, err = r.enter(ctx, u, q)
			}
			return err
		})
	}
	if t != nil || err != nil {
		return t, err
	}
	if !k.mayLeaveDefault(ctx) || originOf(ctx).IsNode {
		return cmp.Or(sessionOf(ctx).tenant(), defaultTenant), nil
	}
	if k.HasTenants() {
		return nil, errCallersUnknown
	}
	if asked := sessionOf(ctx).credentials().Tenant; asked != DefaultTenant && !IsStandby(ctx) {
		return nil, tenancy.NotFound(asked)
	}
	return defaultTenant, nil
}

func (k *Keeper) admitRead(ctx context.Context, keys kv.Range, stale bool) (*Tenant, error) {
	return k.admit(ctx, target{keys: &keys, stale: stale}, func(u *User, r *rights) error {
		return mayRead(u, r, keys)
	})
}

// reroutePause is how often a call looks for a new catalog while its keys are paused.
const reroutePause = 5 * time.Millisecond

// untilRouted calls try again with each new catalog while it returns kv.ErrRerouted, for about
// newestTimeout. A tenant that is not found may be new, or have a new shard.
func (k *Keeper) untilRouted(ctx context.Context, try func() error) error {
	var deadline time.Time
	return kv.Route(func() error {
		before, err := k.latest(), try()
		if err == nil || k.host == nil {
			return err
		}
		isMissing := errors.Is(err, kv.ErrTenantNotFound) && !errors.Is(err, kv.ErrUncertain)
		if !isMissing && !errors.Is(err, kv.ErrRerouted) {
			return err
		}
		if k.latest().sameAs(before) {
			_ = k.host.RefreshMap(ctx) // the next try has the error
		}
		if isMissing && k.latest().sameAs(before) {
			return err
		}
		deadline = cmp.Or(deadline, time.Now().Add(newestTimeout))
		return k.awaitCatalog(ctx, before, deadline)
	})
}

// awaitCatalog returns a detour that waits for a view after the given one, or for the next poll.
func (k *Keeper) awaitCatalog(ctx context.Context, after *view, deadline time.Time) error {
	return &kv.Detour{Cause: errPaused, Wait: func(time.Time) error {
		for i := 0; i < int(pollInterval/reroutePause) && k.latest().sameAs(after); i++ {
			if !(sched.RealTime{}).Sleep(ctx, reroutePause) {
				return errPaused
			}
		}
		if time.Now().After(deadline) {
			return errPaused
		}
		return nil
	}}
}
