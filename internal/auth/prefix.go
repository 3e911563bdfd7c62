package auth

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

// span returns the smallest range with all keys that the user may read or write. It returns false
// unless that decides its tenant.
func (r *rights) span() (kv.Range, bool) {
	all := kv.JoinRanges(slices.Concat(r.read, r.write))
	if len(all) == 0 || r.root || r.home == nil || r.home.HasOwnKeys() {
		return kv.Range{}, false
	}
	return kv.Range{Start: all[0].Start, End: all[len(all)-1].End}, true
}

// enclosing returns the tenant whose prefix has all keys that the user may use, or the default one.
func (r *rights) enclosing(c *tenancy.Catalog) *Tenant {
	if !c.HasPrefixes() {
		return defaultTenant
	}
	keys, ok := r.span()
	if first, second := c.Owners(keys); ok && first == second {
		return first
	}
	return defaultTenant
}

// placed returns the tables in which each user belongs to its enclosing tenant, if it has one. So
// users pass to a new tenant at once with their keys. The next record makes that permanent.
func (t Tables) placed(c *tenancy.Catalog) Tables {
	if !c.HasPrefixes() {
		return t
	}
	t.Users = slices.Clone(t.Users)
	for i := range t.Users {
		if to := rightsOf(&t, &t.Users[i]).enclosing(c); to != defaultTenant && !to.Paused {
			t.Users[i].Tenant = to.Name
		}
	}
	return t
}

// newDemand returns what the users ask of the catalog. With claims, that is a tenant for each
// prefix to which a user has read and write access, and to nothing else.
func (v *view) newDemand(claims bool) *tenancy.Demand {
	d, used := &tenancy.Demand{Listing: v.record.listing()}, map[*Tenant]bool{}
	if !v.tables.Enabled || !claims && !v.catalog.HasPrefixes() {
		return d
	}
	for i := range v.tables.Users {
		r := rightsOf(&v.tables, &v.tables.Users[i])
		used[r.home], used[r.enclosing(v.catalog)] = true, true
		if keys, ok := r.span(); claims && ok && r.mayRead(keys) && r.mayWrite(keys) &&
			bytes.Equal(keys.End, kv.PrefixRange(keys.Start).End) {
			d.Wanted = append(d.Wanted, string(keys.Start))
		}
	}
	if d.Wanted = v.catalog.Claimable(d.Wanted); len(d.Wanted) > 0 {
		d.Full = v.tables.checkRoom()
	}
	for i := range v.tables.Tenants {
		if t := &v.tables.Tenants[i]; len(t.Prefix) > 0 && !used[t] {
			d.Unused = append(d.Unused, t.Shard)
		}
	}
	return d
}

// changedPrefixes returns those that have become wanted or unused since an earlier view.
func (v *view) changedPrefixes(before *view) []string {
	old, now := before.demand(), v.demand()
	changed := slices.DeleteFunc(slices.Clone(now.Wanted), func(prefix string) bool {
		return slices.Contains(old.Wanted, prefix)
	})
	for i := range v.tables.Tenants {
		t := &v.tables.Tenants[i]
		if slices.Contains(now.Unused, t.Shard) && !slices.Contains(old.Unused, t.Shard) {
			changed = append(changed, string(t.Prefix))
		}
	}
	return changed
}

// hurryMax is how long a call waits for tenants that follow from it. etcdctl waits 5 s.
const hurryMax = 2 * time.Second

// hurry does now what the leader would soon do about some prefixes, so that a host finds a small
// tenant as soon as it has made its calls. A long copy goes on in the background.
func (k *Keeper) hurry(ctx context.Context, prefixes []string) {
	if len(prefixes) == 0 || k.host == nil {
		return
	}
	done, wait := make(chan struct{}), hurryMax
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	k.mu.Lock()
	if k.running.Err() == nil {
		k.stopped.Go(func() {
			defer close(done)
			k.tenants.Settle(k.running, prefixes)
		})
	}
	k.mu.Unlock()
	select {
	case <-done:
	case <-time.After(wait):
	}
}
