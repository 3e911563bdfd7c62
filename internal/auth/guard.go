package auth

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
)

// Guard is a kv.Store, a kv.Maintainer and a kv.NodeAdmin that enforces the caller's
// permissions. Both APIs use it, so there is no way around it. It embeds none of the
// interfaces: a new method does not compile until its permissions are decided.
type Guard struct {
	*Keeper
	node Front
	// leases caches recent permission checks of leases.
	leases leaseChecks
}

var _ Front = (*Guard)(nil)

// NewGuard wraps n in a guard that enforces k's rules.
func NewGuard(n Front, k *Keeper) *Guard { return &Guard{Keeper: k, node: n} }

// tenantStore serves one tenant.
type tenantStore interface {
	kv.Store
	kv.Maintainer
}

func (g *Guard) storeOf(ctx context.Context, t *Tenant) (tenantStore, error) {
	switch {
	case t.Shard == kv.DefaultTenant:
		return g.node, nil
	case g.host == nil:
		return nil, errNoHost
	}
	store, err := g.host.Tenant(ctx, t.Shard)
	if s := sessionOf(ctx); err == nil && s.tenant() == t {
		s.cluster.Store(uint64(store.Standing().Cluster))
	}
	return store, err
}

// enter admits a call, and returns the store of its tenant.
func (g *Guard) enter(
	ctx context.Context, q target, allowed func(*User, *rights) error,
) (tenantStore, error) {
	t, err := g.admit(ctx, q, allowed)
	if err != nil {
		return nil, err
	}
	return g.storeOf(ctx, t)
}

// inTenant admits a call and runs it in its tenant, again if a fence has refused it there.
func inTenant[T any](
	ctx context.Context, g *Guard, q target, allowed func(*User, *rights) error,
	run func(context.Context, tenantStore) (T, error),
) (result T, _ error) {
	s, isRetry := sessionOf(ctx), false
	bound := s.tenant()
	err := g.untilRouted(ctx, func() error {
		if isRetry {
			s.rebind(bound)
		}
		isRetry = true
		v, routed := g.latest(), ctx // the view of tryAdmit is at least as new
		t, err := g.tryAdmit(ctx, q, allowed)
		if err != nil {
			return err
		}
		store, err := g.storeOf(ctx, t)
		if err != nil {
			return err
		}
		if !g.Open() && !originOf(ctx).IsNode {
			routed = kv.WithRoute(ctx, v.mapVersion())
		}
		result, err = run(routed, store)
		return err
	})
	return result, err
}

// Range implements kv.Store. It needs permission to read the range, before and after the read: a
// list may wait long, and must not return what was written after its permission was revoked.
func (g *Guard) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	before := g.known.Load()
	q := target{keys: &req.Range, stale: req.Serializable}
	allowed := func(u *User, r *rights) error { return mayReadAt(u, r, req.Range, req.Revision) }
	resp, err := inTenant(ctx, g, q, allowed,
		func(ctx context.Context, s tenantStore) (kv.RangeResponse, error) {
			return s.Range(ctx, req)
		})
	if err == nil && !g.unchangedSince(before) {
		if _, err := g.admit(ctx, q, allowed); err != nil {
			return kv.RangeResponse{}, err
		}
	}
	return resp, err
}

// Txn implements kv.Store. It needs permission for all operations of both branches. One that
// only reads needs it afterwards too, as in Range.
func (g *Guard) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	before, q := g.known.Load(), target{txn: &req}
	allowed := func(u *User, r *rights) error {
		if r.root && !r.outdated {
			return g.checkTwinLeases(ctx, r.view.catalog, q)
		}
		return g.mayRun(ctx, u, r, &req)
	}
	resp, err := inTenant(ctx, g, q, allowed,
		func(ctx context.Context, s tenantStore) (kv.TxnResponse, error) { return s.Txn(ctx, req) })
	t := cmp.Or(sessionOf(ctx).tenant(), defaultTenant)
	switch {
	case len(t.Prefix) > 0 && errors.Is(err, kv.ErrLeaseNotFound):
		if home, e := g.TenantOf(fork(ctx)); e == nil && home.Name != t.Name {
			err = errForeignLease(t)
		}
	case err != nil || g.unchangedSince(before):
	case mvcc.ReadOnly(&req):
		_, err = g.admit(ctx, q, allowed)
	case Behalf(ctx) != "":
		err = g.confirmStayed(ctx, Behalf(ctx))
	}
	if err != nil {
		return kv.TxnResponse{}, err
	}
	if len(t.Prefix) > 0 && !req.Puts() && !mvcc.ReadOnly(&req) &&
		slices.Contains(g.latest().demand().Unused, t.Shard) {
		g.hurry(ctx, []string{string(t.Prefix)}) // its last key may be gone
	}
	return resp, nil
}

// mayRun returns an error unless a user may run a transaction.
func (g *Guard) mayRun(ctx context.Context, u *User, r *rights, t *kv.TxnRequest) error {
	for _, c := range t.Compares {
		var at kv.Revision
		if c.Tombstone { // it tells what happened before that revision
			at = kv.Revision(max(c.Number, 2) - 1)
		}
		if err := mayReadAt(u, r, c.Keys(), at); err != nil {
			return err
		}
	}
	for _, branch := range [...][]kv.Op{t.Success, t.Failure} {
		for i := range branch {
			if err := g.mayDo(ctx, u, r, &branch[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

func (g *Guard) mayDo(ctx context.Context, u *User, r *rights, op *kv.Op) error {
	switch {
	case op.Range != nil:
		return mayReadAt(u, r, op.Range.Range, op.Range.Revision)
	case op.Delete != nil:
		if op.Delete.PrevKV {
			if err := mayRead(u, r, op.Delete.Range); err != nil {
				return err
			}
		}
		return mayWrite(u, r, op.Delete.Range)
	case op.Txn != nil:
		return g.mayRun(ctx, u, r, op.Txn)
	case op.Put == nil:
		return nil // the store refuses it
	}
	key := kv.PointRange(op.Put.Key)
	if err := mayWrite(u, r, key); err != nil {
		return err
	}
	if op.Put.PrevKV {
		if err := mayRead(u, r, key); err != nil {
			return err
		}
	}
	// Callers who attach a key to a lease may also revoke the lease.
	return g.mayWriteLease(ctx, u, r, op.Put.Lease)
}

func mayRead(u *User, r *rights, keys kv.Range) error {
	if r.outdated {
		return ErrTokenRevision
	}
	if r.mayRead(keys) {
		return nil
	}
	return denied(u, "read %s", describe(keys))
}

func mayWrite(u *User, r *rights, keys kv.Range) error {
	if r.outdated {
		return ErrTokenRevision
	}
	if r.mayWrite(keys) {
		return nil
	}
	return denied(u, "write %s", describe(keys))
}

// describe formats a key range for an error message.
func describe(keys kv.Range) string {
	switch {
	case keys.IsPoint():
		return strconv.Quote(string(keys.Start))
	case keys.End == nil && len(keys.Start) <= 1 && string(keys.Start) <= "\x00":
		return "all keys"
	}
	return "all keys in " + keys.String()
}

// Compact implements kv.Store. It needs the role root, or the whole tenant.
func (g *Guard) Compact(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	store, err := g.enter(ctx, target{}, owner("compact"))
	if err != nil {
		return 0, err
	}
	return store.Compact(ctx, rev)
}

// tenantBumpMax leaves room for the bumps with which a tenant is restored.
const tenantBumpMax = kv.BumpMax / 2

// BumpRevision implements kv.Store. It needs the role root, or the whole tenant.
func (g *Guard) BumpRevision(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	store, err := g.enter(ctx, target{}, owner("bump the revision"))
	if err != nil {
		return 0, err
	}
	if rev > tenantBumpMax && BoundShard(ctx) != kv.DefaultTenant {
		return 0, kv.Invalid("revision is %d, a tenant's must be at most %d", int64(rev),
			int64(tenantBumpMax))
	}
	return store.BumpRevision(ctx, rev)
}

// Standing implements kv.Maintainer. It needs no permission: the header of each
// response has it.
func (g *Guard) Standing() kv.Standing { return g.node.Standing() }

// Alarms implements kv.Maintainer. It needs a user.
func (g *Guard) Alarms(ctx context.Context) ([]kv.Alarm, error) {
	store, err := g.enter(ctx, target{}, anyUser)
	if err != nil {
		return nil, err
	}
	return store.Alarms(ctx)
}

// RaiseAlarm implements kv.Maintainer. It needs the role root, or the whole tenant.
func (g *Guard) RaiseAlarm(ctx context.Context, a kv.Alarm) (changed bool, err error) {
	store, err := g.enter(ctx, target{}, owner("raise an alarm"))
	if err != nil {
		return false, err
	}
	return store.RaiseAlarm(ctx, a)
}

// ClearAlarm implements kv.Maintainer. It needs the role root, or the whole tenant.
func (g *Guard) ClearAlarm(ctx context.Context, a kv.Alarm) (changed bool, err error) {
	store, err := g.enter(ctx, target{}, owner("clear an alarm"))
	if err != nil {
		return false, err
	}
	return store.ClearAlarm(ctx, a)
}

// Defragment implements kv.Maintainer. It needs the role root, or the whole tenant.
func (g *Guard) Defragment(ctx context.Context) error {
	store, err := g.enter(ctx, target{}, owner("defragment"))
	if err != nil {
		return err
	}
	return store.Defragment(ctx)
}

// MoveLeader implements kv.Maintainer. It needs the role root.
func (g *Guard) MoveLeader(ctx context.Context, to kv.NodeID) error {
	if err := g.requireRoot(ctx, "move leadership"); err != nil {
		return err
	}
	return g.node.MoveLeader(ctx, to)
}
