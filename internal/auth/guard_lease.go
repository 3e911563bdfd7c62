package auth

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

// LocalLeases is a node that may know the keys of a lease without asking a leader.
type LocalLeases interface {
	// LocalLeaseKeys lists the keys of a lease of the default tenant, or returns false. It may lack
	// those that other nodes have attached since the leader's last heartbeat.
	LocalLeaseKeys(ctx context.Context, id kv.LeaseID) (keys [][]byte, ok bool)
}

// leaseChecks caches which users may write all keys of which leases. Otherwise each put
// with a lease would list its keys.
type leaseChecks struct {
	mu   sync.Mutex
	seen map[leaseCheck]passedCheck
	// running has a channel for each check in progress, which is closed at its end.
	running map[leaseCheck]chan struct{}
}

// leaseCheck is a user and a lease.
type leaseCheck struct {
	lease  kv.LeaseID
	user   string
	tenant kv.ShardID
}

// passedCheck is a check that succeeded. rights change with each change of the tables.
type passedCheck struct {
	rights *rights
	began  time.Time
}

// holds reports whether the cached check is valid for a request with rights r that
// started at the given time.
func (p passedCheck) holds(r *rights, at time.Time) bool {
	return p.rights == r && at.Sub(p.began) < ViewTTL
}

const (
	leaseChecksMax = 100_000
	// renewalCheckTimeout is how long a keep-alive waits to refresh a check that passed before.
	renewalCheckTimeout = 300 * time.Millisecond
)

// last returns the last check that succeeded, unless a later one was denied.
func (c *leaseChecks) last(key leaseCheck) (passedCheck, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.seen[key]
	return p, ok
}

func (c *leaseChecks) remember(key leaseCheck, p passedCheck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen == nil || len(c.seen) >= leaseChecksMax {
		c.seen = map[leaseCheck]passedCheck{}
	}
	c.seen[key] = p
}

func (c *leaseChecks) forget(key leaseCheck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.seen, key)
}

// begin deduplicates concurrent checks. If isNew is true, the caller runs the check and
// then calls end.
func (c *leaseChecks) begin(key leaseCheck) (ended <-chan struct{}, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.running[key]; other != nil {
		return other, false
	}
	if c.running == nil {
		c.running = map[leaseCheck]chan struct{}{}
	}
	c.running[key] = make(chan struct{})
	return c.running[key], true
}

func (c *leaseChecks) end(key leaseCheck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.running[key])
	delete(c.running, key)
}

// mayWriteLease returns an error unless a user may write all keys of a lease. Results are
// cached for ViewTTL, so concurrent puts list the keys only once.
func (g *Guard) mayWriteLease(ctx context.Context, u *User, r *rights, id kv.LeaseID) error {
	if needsNoCheck(r, id) {
		return nil
	}
	key, began := leaseCheck{id, u.Name, r.home.Shard}, time.Now()
	if p, _ := g.leases.last(key); p.holds(r, began) {
		return nil
	}
	ended, isNew := g.leases.begin(key)
	if isNew {
		defer g.leases.end(key)
		return g.checkLeaseNearby(ctx, u, r, id)
	}
	select {
	case <-ended:
	case <-ctx.Done():
	}
	if p, _ := g.leases.last(key); p.holds(r, began) {
		return nil
	}
	return g.checkLease(ctx, u, r, id)
}

// mayRenewLease is mayWriteLease for a keep-alive. If the keys can't be listed soon, it
// falls back to the user's last check, unless the user has lost rights since: a shard
// without a leader must not end the lease.
func (g *Guard) mayRenewLease(ctx context.Context, u *User, r *rights, id kv.LeaseID) error {
	key := leaseCheck{id, u.Name, r.home.Shard}
	p, passed := g.leases.last(key)
	if !passed || r.outdated || !r.include(p.rights) || p.holds(r, time.Now()) {
		return g.mayWriteLease(ctx, u, r, id)
	}
	ended, isNew := g.leases.begin(key)
	if isNew {
		go func() {
			defer g.leases.end(key)
			_ = g.checkLeaseNearby(context.WithoutCancel(ctx), u, r, id) // leases has the result
		}()
	}
	select {
	case <-ended:
	case <-time.After(renewalCheckTimeout):
	}
	if _, passed := g.leases.last(key); passed {
		return nil
	}
	return g.mayWriteLease(ctx, u, r, id)
}

// needsNoCheck reports whether there is no lease, or the rights are for any key that it may have.
func needsNoCheck(r *rights, id kv.LeaseID) bool {
	return id == 0 || r.root || !r.outdated && (r.owner || r.mayWrite(kv.Range{}))
}

// checkLeaseNearby is checkLease, but needs no round trip if this node's replica allows the lease.
// That replica may lag, so it only confirms a lease that the user has granted or used here before.
func (g *Guard) checkLeaseNearby(ctx context.Context, u *User, r *rights, id kv.LeaseID) error {
	check := leaseCheck{id, u.Name, r.home.Shard}
	_, passed := g.leases.last(check)
	local, isLocal := g.node.(LocalLeases)
	if passed && isLocal && r.home.Shard == kv.DefaultTenant && !r.outdated {
		began := time.Now()
		isForbidden := func(key []byte) bool { return !r.mayWrite(kv.PointRange(key)) }
		keys, ok := local.LocalLeaseKeys(ctx, id)
		if ok && !slices.ContainsFunc(keys, isForbidden) {
			g.leases.remember(check, passedCheck{r, began})
			return nil
		}
	}
	return g.checkLease(ctx, u, r, id)
}

// checkLease is mayWriteLease without reading the cache.
func (g *Guard) checkLease(ctx context.Context, u *User, r *rights, id kv.LeaseID) error {
	if needsNoCheck(r, id) {
		return nil
	}
	began := time.Now()
	err := g.eachLeaseKey(ctx, r.home, id, func(key kv.Range) error {
		if r.outdated {
			return ErrTokenRevision
		}
		if !r.mayWrite(key) {
			return denied(u, "use lease %d, which has keys of others", int64(id))
		}
		return nil
	})
	if key := (leaseCheck{id, u.Name, r.home.Shard}); err == nil {
		g.leases.remember(key, passedCheck{r, began})
	} else if errors.Is(err, kv.ErrPermissionDenied) || errors.Is(err, kv.ErrTooLarge) {
		g.leases.forget(key)
	}
	return err
}

// eachLeaseKey calls f with the keys of a lease, until it returns an error. A lease that
// does not exist has none.
func (g *Guard) eachLeaseKey(
	ctx context.Context, in *Tenant, id kv.LeaseID, f func(key kv.Range) error,
) error {
	store, err := g.storeOf(ctx, in)
	if err != nil {
		return err
	}
	lease, err := store.LeaseTimeToLive(ctx, id, true)
	if err != nil && !errors.Is(err, kv.ErrLeaseNotFound) {
		return err
	}
	for _, key := range lease.Keys {
		if err := f(kv.PointRange(key)); err != nil {
			return err
		}
	}
	return nil
}

// checkTwinLeases keeps root from attaching a key to the copy that a claim has made of its lease.
// Root renews the original, so the key would expire unnoticed.
func (g *Guard) checkTwinLeases(ctx context.Context, c *tenancy.Catalog, q target) error {
	if !c.HasPrefixes() || sessionOf(ctx).credentials().Tenant != "" {
		return nil
	}
	return q.each(func(key kv.Range, put *kv.PutRequest) error {
		t, _ := c.Owners(key)
		if put == nil || put.Lease == 0 || t.Claimed == 0 {
			return nil
		}
		_, err := g.node.LeaseTimeToLive(ctx, put.Lease, false)
		if errors.Is(err, kv.ErrLeaseNotFound) {
			return nil
		}
		return cmp.Or(err, errForeignLease(t))
	})
}

// LeaseGrant implements kv.Store. It needs a user.
func (g *Guard) LeaseGrant(ctx context.Context, req kv.LeaseGrantRequest) (kv.Lease, error) {
	var user string
	var has *rights
	lease, err := inTenant(ctx, g, target{}, func(u *User, r *rights) error {
		user, has = u.Name, r
		return anyUser(u, r)
	}, func(ctx context.Context, s tenantStore) (kv.Lease, error) { return s.LeaseGrant(ctx, req) })
	if err == nil && has != nil && !needsNoCheck(has, lease.ID) {
		// A lease without keys passes. Its first use checks it again.
		g.leases.remember(leaseCheck{lease.ID, user, has.home.Shard}, passedCheck{rights: has})
	}
	return lease, err
}

// LeaseRevoke implements kv.Store. It needs permission to write all keys of the lease.
func (g *Guard) LeaseRevoke(ctx context.Context, id kv.LeaseID) (kv.Revision, error) {
	return inTenant(ctx, g, target{}, func(u *User, r *rights) error {
		return g.checkLease(ctx, u, r, id)
	}, func(ctx context.Context, s tenantStore) (kv.Revision, error) {
		return s.LeaseRevoke(ctx, id)
	})
}

// LeaseKeepAlive implements kv.Store. It needs permission to write all keys of the lease. Tenants
// renew their leases without the system shard (decision 64).
func (g *Guard) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	return inTenant(ctx, g, target{stale: g.renewsByLastView(ctx)}, func(u *User, r *rights) error {
		return g.mayRenewLease(ctx, u, r, id)
	}, func(ctx context.Context, s tenantStore) (kv.Lease, error) {
		return s.LeaseKeepAlive(ctx, id)
	})
}

// LeaseTimeToLive implements kv.Store. It needs a user, and permission to read the keys if
// they are asked for.
func (g *Guard) LeaseTimeToLive(
	ctx context.Context, id kv.LeaseID, keys bool,
) (kv.Lease, error) {
	lease, err := inTenant(ctx, g, target{}, anyUser,
		func(ctx context.Context, s tenantStore) (kv.Lease, error) {
			return s.LeaseTimeToLive(ctx, id, keys)
		})
	if err != nil || !keys {
		return lease, err
	}
	// Check the response itself: a separate listing could miss a key that was just attached.
	_, err = g.admit(ctx, target{}, func(u *User, r *rights) error {
		for _, key := range lease.Keys {
			if err := maySeeLeased(u, r, id, kv.PointRange(key)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return kv.Lease{}, err
	}
	return lease, nil
}

// maySeeLeased is mayRead with an error that does not name the key.
func maySeeLeased(u *User, r *rights, id kv.LeaseID, key kv.Range) error {
	switch {
	case r.outdated && !r.root:
		return ErrTokenRevision
	case !r.mayRead(key):
		return denied(u, "see the keys of lease %d", int64(id))
	}
	return nil
}

// requireLeaseKeys returns an error unless the caller may read all keys of some leases.
func (g *Guard) requireLeaseKeys(ctx context.Context, ids ...kv.LeaseID) error {
	if g.Open() {
		return nil
	}
	return g.check(ctx, false, func(u *User, r *rights) error {
		for _, id := range ids {
			if r.root || r.owner {
				return nil
			}
			err := g.eachLeaseKey(ctx, r.home, id, func(key kv.Range) error {
				return maySeeLeased(u, r, id, key)
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// Leases implements kv.Store. As in etcd, it needs permission to read all keys that are
// attached to leases.
func (g *Guard) Leases(ctx context.Context) (kv.LeaseList, error) {
	list, err := inTenant(ctx, g, target{}, anyUser,
		func(ctx context.Context, s tenantStore) (kv.LeaseList, error) { return s.Leases(ctx) })
	if err != nil {
		return list, err
	}
	return list, g.requireLeaseKeys(ctx, list.IDs...)
}
