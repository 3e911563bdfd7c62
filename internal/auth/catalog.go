package auth

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
)

// noMap is the shard map of a store without tenants.
var noMap = &placement.Map{}

func (k *Keeper) shardMap() *placement.Map {
	if k.host == nil {
		return noMap
	}
	return k.host.ShardMap()
}

func (t *Tables) listing() tenancy.Listing {
	return tenancy.Listing{Tenants: t.Tenants, Dropped: t.Dropped}
}

// joined returns the tables of a record with the tenants of a catalog.
func (t Tables) joined(c *tenancy.Catalog) Tables {
	record := t
	t.Tenants, t.Held = c.Tenants, nil
	t.editTenantUsers(func(u *User) {
		listed, _ := record.Tenant(u.Tenant)
		switch now := t.named(u.Tenant); {
		case listed.Handover.IsClaim():
			u.Tenant = ""
		case now == nil || now.Identity() != cmp.Or(u.TenantID, listed.Identity()):
			u.Tenant = DeletedTenant
		}
		u.TenantID = 0
	})
	return t.placed(c)
}

// record is the inverse of joined, for tables that a change has made of a view's.
func (t Tables) record(v *view) Tables {
	t.editTenantUsers(func(u *User) {
		if home := t.named(u.Tenant); home != nil {
			u.TenantID = home.Identity()
		}
	})
	t.Tenants = slices.DeleteFunc(slices.Clone(t.Tenants), func(e Tenant) bool {
		return e.Since != 0
	})
	rest := t.listing().Rest(v.shards)
	t.Tenants, t.Dropped = rest.Tenants, rest.Dropped
	return t
}

// editTenantUsers calls edit for each user that names a tenant, in a copy of the list.
func (t *Tables) editTenantUsers(edit func(*User)) {
	isCopy := false
	for i := range t.Users {
		if t.Users[i].Tenant == "" && t.Users[i].TenantID == 0 {
			continue
		}
		if !isCopy {
			t.Users, isCopy = slices.Clone(t.Users), true
		}
		edit(&t.Users[i])
	}
}

// latest returns the last view, which may be nil or expired, with the node's catalog. It does not
// call other nodes.
func (k *Keeper) latest() *view {
	if v := k.known.Load(); v == nil || v.shards.System.Catalog == k.shardMap().System.Catalog {
		return v
	}
	k.installing <- struct{}{}
	defer func() { <-k.installing }()
	return k.rejoin(*k.known.Load())
}

// rejoin publishes a copy of the last view, with the node's catalog. The caller holds k.installing.
func (k *Keeper) rejoin(v view) *view {
	if m := k.shardMap(); m.System.Catalog != v.shards.System.Catalog {
		k.install(k.join(&v, m))
	} else {
		k.known.Store(&v)
	}
	return &v
}

// newestCatalog is newest, and reads the catalog too.
func (k *Keeper) newestCatalog(ctx context.Context) (*view, error) {
	v, err := k.newest(ctx)
	if err != nil || k.host == nil || !v.tables.Enabled {
		return v, err
	}
	err = k.host.RefreshMap(ctx)
	return k.latest(), err
}

// usersRecord implements hosting.Users.
type usersRecord struct{ *Keeper }

func (r usersRecord) Demand(ctx context.Context, newest bool) (_ *tenancy.Demand, err error) {
	v := r.latest()
	if newest {
		v, err = r.newestCatalog(ctx)
	}
	if err != nil || v == nil {
		return nil, cmp.Or(err, r.unknown())
	}
	return v.demand(), nil
}

func (r usersRecord) Publish(ctx context.Context) error {
	made, err := r.commit(ctx, func(v *view) (Tables, error) { return v.tables, nil })
	if err != nil {
		return err
	}
	return r.awaitViews(ctx, revocation{version: made.version, at: time.Now(), ask: true})
}
