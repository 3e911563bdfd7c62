package hosting

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// leaseCopy copies the leases of some keys. It also copies those without any key: nothing tells
// whose they are, and the copy that nobody renews expires.
type leaseCopy struct {
	rt   sched.Runtime
	from kv.Store
	to   Copy
	keys kv.Range
	// known has the leases of the last update, in the order of their IDs.
	known []*copiedLease
}

type copiedLease struct {
	id kv.LeaseID
	// ttl is that of its copy, 0 if it has none.
	ttl int64
	// used means that a copied key has it, and listed that the source does.
	used, listed bool
	examined     bool
}

// update makes the copies match the source. leased has the leases of the copied keys.
func (c *leaseCopy) update(ctx context.Context, leased map[string]kv.LeaseID) error {
	list, err := c.from.Leases(ctx)
	if err != nil {
		return err
	}
	all := map[kv.LeaseID]*copiedLease{}
	for _, l := range c.known {
		all[l.id], l.used, l.listed = l, false, false
	}
	get := func(id kv.LeaseID) *copiedLease {
		all[id] = cmp.Or(all[id], &copiedLease{id: id})
		return all[id]
	}
	for _, id := range list.IDs {
		get(id).listed = true
	}
	for _, id := range leased {
		get(id).used = true
	}
	byID := func(a, b *copiedLease) int { return cmp.Compare(a.id, b.id) }
	c.known = slices.SortedFunc(maps.Values(all), byID)
	return sched.Each(c.rt, len(c.known), func(i int) error { return c.copy(ctx, c.known[i]) })
}

func (c *leaseCopy) copy(ctx context.Context, l *copiedLease) error {
	ttl, err := c.examine(ctx, l)
	if err != nil || ttl == l.ttl {
		return err
	}
	if l.ttl != 0 {
		err = c.to.Forget(ctx, l.id)
	}
	if l.ttl = ttl; err != nil || ttl == 0 {
		return err
	}
	return c.to.Grant(ctx, kv.Lease{ID: l.id, Granted: ttl})
}

// endedTTL is for the copy of a lease that has ended after its keys were copied.
const endedTTL = 60

// examine returns the time to live that the copy of a lease should have, or 0 for no copy.
func (c *leaseCopy) examine(ctx context.Context, l *copiedLease) (int64, error) {
	switch {
	case !l.used && !l.listed:
		return 0, nil
	case !l.used && l.examined:
		return l.ttl, nil
	case !l.listed:
		return cmp.Or(l.ttl, endedTTL), nil
	}
	lease, err := c.from.LeaseTimeToLive(ctx, l.id, true)
	outside := firstOutside(c.keys, lease.Keys)
	switch l.examined = true; {
	case errors.Is(err, kv.ErrLeaseNotFound):
		l.listed = false
		return c.examine(ctx, l)
	case !l.used && (outside != nil || errors.Is(err, kv.ErrTooLarge)):
		return 0, nil
	case outside != nil:
		return 0, kv.Invalid("the lease %d (%[1]x) has keys of the prefix and also %.100q, but a "+
			"lease belongs to one tenant; put the keys of one side with another lease",
			int64(l.id), outside)
	}
	return lease.Granted, err
}

// firstOutside returns the first key that is not in a range, or nil.
func firstOutside(r kv.Range, keys [][]byte) []byte {
	if i := slices.IndexFunc(keys, func(key []byte) bool { return !r.Contains(key) }); i >= 0 {
		return keys[i]
	}
	return nil
}

// revokeEnded deletes in the new tenant the keys of leases that have ended during the pause.
func (c *leaseCopy) revokeEnded(ctx context.Context, tenant kv.Store) error {
	return sched.Each(c.rt, len(c.known), func(i int) (err error) {
		if l := c.known[i]; l.used && !l.listed {
			_, err = tenant.LeaseRevoke(ctx, l.id)
		}
		return err
	})
}
