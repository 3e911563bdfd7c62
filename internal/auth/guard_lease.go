package auth

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// leaseChecks caches which users may write all keys of which leases. Otherwise each put
// with a lease would list its keys.
type leaseChecks struct {
	mu   sync.Mutex
	seen map[leaseCheck]time.Time
	// running has a channel for each check in progress, which is closed at its end.
	running map[leaseCheck]chan struct{}
}

// leaseCheck is a user, by rights that change with each change of the tables, and a lease.
type leaseCheck struct {
	lease  kv.LeaseID
	rights *rights
}

const leaseChecksMax = 10_000

// age returns how long ago a check succeeded, and false if none did.
func (c *leaseChecks) age(key leaseCheck) (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.seen[key]
	return time.Since(at), ok
}

func (c *leaseChecks) remember(key leaseCheck, when time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen == nil || len(c.seen) >= leaseChecksMax {
		c.seen = map[leaseCheck]time.Time{}
	}
	c.seen[key] = when
}

// begin starts a check. If one is running, it returns its channel instead.
func (c *leaseChecks) begin(key leaseCheck) (other <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.running[key]; other != nil {
		return other
	}
	if c.running == nil {
		c.running = map[leaseCheck]chan struct{}{}
	}
	c.running[key] = make(chan struct{})
	return nil
}

func (c *leaseChecks) end(key leaseCheck) {
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.running[key])
	delete(c.running, key)
}

// mayWriteLease returns an error unless a user may write all keys of a lease. A check that began
// at most two seconds before will do, so many puts at once list the keys once.
func (g *Guard) mayWriteLease(ctx context.Context, u *User, r *rights, id kv.LeaseID) error {
	if needsNoCheck(r, id) {
		return nil
	}
	key, began := leaseCheck{id, r}, time.Now()
	isValid := func() bool {
		age, ok := g.leases.age(key)
		return ok && age < validity+time.Since(began)
	}
	if isValid() {
		return nil
	}
	other := g.leases.begin(key)
	if other == nil {
		defer g.leases.end(key)
		return g.checkLease(ctx, u, r, id)
	}
	select {
	case <-other:
	case <-ctx.Done():
	}
	if isValid() {
		return nil
	}
	return g.checkLease(ctx, u, r, id)
}

// needsNoCheck reports whether there is no lease, or the rights are for any key that it may have.
func needsNoCheck(r *rights, id kv.LeaseID) bool {
	return id == 0 || r.root || !r.outdated && r.mayWrite(kv.Range{})
}

// checkLease is mayWriteLease by the keys that the lease has now.
func (g *Guard) checkLease(ctx context.Context, u *User, r *rights, id kv.LeaseID) error {
	if needsNoCheck(r, id) {
		return nil
	}
	began := time.Now()
	err := g.eachLeaseKey(ctx, id, func(key kv.Range) error {
		if r.outdated {
			return ErrTokenRevision
		}
		if !r.mayWrite(key) {
			return denied(u, "use lease %d, which has keys of others", int64(id))
		}
		return nil
	})
	if err == nil {
		g.leases.remember(leaseCheck{id, r}, began)
	}
	return err
}

// eachLeaseKey calls f with the keys of a lease, until it returns an error. A lease that
// does not exist has none.
func (g *Guard) eachLeaseKey(
	ctx context.Context, id kv.LeaseID, f func(key kv.Range) error,
) error {
	lease, err := g.node.LeaseTimeToLive(ctx, id, true)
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

// LeaseGrant implements kv.Store. It needs a user.
func (g *Guard) LeaseGrant(ctx context.Context, req kv.LeaseGrantRequest) (kv.Lease, error) {
	if err := g.RequireUser(ctx); err != nil {
		return kv.Lease{}, err
	}
	return g.node.LeaseGrant(ctx, req)
}

// LeaseRevoke implements kv.Store. It needs permission to write all keys of the lease.
func (g *Guard) LeaseRevoke(ctx context.Context, id kv.LeaseID) (kv.Revision, error) {
	err := g.requireLease(ctx, func(u *User, r *rights) error {
		return g.checkLease(ctx, u, r, id)
	})
	if err != nil {
		return 0, err
	}
	return g.node.LeaseRevoke(ctx, id)
}

// LeaseKeepAlive implements kv.Store. It needs permission to write all keys of the lease. If
// they can't be listed, an earlier check will do: a shard without a leader must not end the
// lease.
func (g *Guard) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	err := g.requireLease(ctx, func(u *User, r *rights) error {
		err := g.mayWriteLease(ctx, u, r, id)
		_, known := g.leases.age(leaseCheck{id, r})
		if known && !errors.Is(err, kv.ErrPermissionDenied) {
			return nil
		}
		return err
	})
	if err != nil {
		return kv.Lease{}, err
	}
	return g.node.LeaseKeepAlive(ctx, id)
}

func (g *Guard) requireLease(ctx context.Context, allowed func(*User, *rights) error) error {
	if g.Open() {
		return nil
	}
	return g.check(ctx, false, allowed)
}

// LeaseTimeToLive implements kv.Store. It needs a user, and permission to read the keys if
// they are asked for.
func (g *Guard) LeaseTimeToLive(
	ctx context.Context, id kv.LeaseID, keys bool,
) (kv.Lease, error) {
	if !keys {
		if err := g.RequireUser(ctx); err != nil {
			return kv.Lease{}, err
		}
	} else if err := g.requireLeaseKeys(ctx, id); err != nil {
		return kv.Lease{}, err
	}
	return g.node.LeaseTimeToLive(ctx, id, keys)
}

// requireLeaseKeys returns an error unless the caller may read all keys of some leases.
func (g *Guard) requireLeaseKeys(ctx context.Context, ids ...kv.LeaseID) error {
	if g.Open() {
		return nil
	}
	return g.check(ctx, false, func(u *User, r *rights) error {
		for _, id := range ids {
			if r.root {
				return nil
			}
			err := g.eachLeaseKey(ctx, id, func(key kv.Range) error {
				if r.outdated {
					return ErrTokenRevision
				}
				if !r.mayRead(key) {
					return denied(u, "see the keys of lease %d", int64(id))
				}
				return nil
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
	if err := g.RequireUser(ctx); err != nil {
		return kv.LeaseList{}, err
	}
	list, err := g.node.Leases(ctx)
	if err != nil {
		return list, err
	}
	return list, g.requireLeaseKeys(ctx, list.IDs...)
}
