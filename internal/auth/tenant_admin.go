package auth

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

var (
	errNoHost = kv.Invalid("this store can't have tenants")
	// Clients of etcd don't send their credentials while authentication is disabled.
	errTenantsNeedAuth = kv.Because(ErrNotEnabled, "tenants need authentication, after which "+
		`every client needs a user: run "miruvor user add root --role root" and `+
		`"miruvor auth enable", then try again with --user root`)
)

// forTenantChange returns the newest view, if the caller may change tenants.
func (k *Keeper) forTenantChange(ctx context.Context) (*view, error) {
	v, err := k.newestCatalog(ctx)
	if err == nil {
		err = k.requireRoot(ctx, "change tenants")
	}
	if err == nil && k.host == nil {
		err = errNoHost
	}
	if err == nil {
		err = k.checkOwnsCatalog()
	}
	return v, err
}

// forCatalogChange is forTenantChange, and imports the tenants that are only listed.
func (k *Keeper) forCatalogChange(ctx context.Context) (*view, error) {
	_, err := k.forTenantChange(ctx)
	if err == nil {
		err = k.tenants.Import(ctx)
	}
	return k.latest(), err
}

// TenantUpdate has the changes for UpdateTenant. Nil leaves a field as it is.
type TenantUpdate struct {
	QuotaBytes *int64
	Share      *kv.Share
	// Users exist already, and join the tenant.
	Users []string
	// Prepare gets the tenant's shard before anything else changes.
	Prepare func(context.Context, kv.ShardID) error
}

// UpdateTenant changes a tenant. It needs the role root, and can be repeated after an error.
func (k *Keeper) UpdateTenant(ctx context.Context, name string, u TenantUpdate) (err error) {
	ctx, a := k.audit(ctx, "UpdateTenant")
	a.text("name", name)
	defer func() { err = a.end(err) }()
	v, err := k.forTenantChange(ctx)
	if err != nil {
		return err
	}
	users := JoinTenant(name, u.Users)
	t, err := v.tables.Tenant(name)
	var after Tables
	if err == nil {
		after, err = users(v.tables)
	}
	if err == nil {
		_, err = k.checkJoins(ctx, v, &after)
	}
	if err = cmp.Or(err, cmp.Or(u.Share, &t.Share).Check()); err == nil && u.Prepare != nil {
		err = u.Prepare(ctx, t.Shard)
	}
	if u.QuotaBytes != nil {
		a.number("quota_bytes", *u.QuotaBytes)
	}
	if err == nil && (u.QuotaBytes != nil || u.Share != nil) {
		if err = k.tenants.Import(ctx); err == nil {
			err = k.tenants.Change(ctx, tenancy.Set(name, u.QuotaBytes, u.Share))
		}
	}
	if err != nil {
		return err
	}
	return k.change(ctx, All(users), a.auditEntry)
}

// DeleteTenant deletes a tenant or, if there is none, the newest shard of its name. It needs the
// role root. The users go first, so that none of them falls back to the default tenant.
func (k *Keeper) DeleteTenant(ctx context.Context, name string) (err error) {
	ctx, a := k.audit(ctx, "DeleteTenant")
	a.text("name", name)
	defer func() { err = a.end(err) }()
	v, err := k.forCatalogChange(ctx)
	if err != nil {
		return err
	}
	t, err := v.tables.Tenant(name)
	if err != nil {
		for _, s := range slices.Backward(k.shardMap().Tenants) {
			if !s.Tenant.State.IsCurrent() && s.HasName(name) {
				return k.tenants.Change(ctx, tenancy.Discard(s.ID))
			}
		}
		return err
	}
	dismiss := func() error {
		err := k.change(ctx, leaveTenant(&t), a.auditEntry)
		if errors.Is(err, errUnreached) { // its leases go with it
			return nil
		}
		return err
	}
	return k.tenants.Delete(ctx, &t, dismiss)
}

// Tenants returns the tables and the tenants' shards, with their states. It needs the role root,
// unless the caller belongs to the tenant own. If that exists, only its shard is listed.
func (k *Keeper) Tenants(ctx context.Context, own string) (*Tables, []kv.TenantShard, error) {
	tables, err := k.Tables(ctx, func(u *User) bool { return own != "" && u.Tenant == own })
	if err != nil || k.host == nil {
		return tables, nil, err
	}
	if t, err := tables.Tenant(own); err == nil {
		shards, err := k.host.DescribeTenant(ctx, t.Shard)
		return tables, shards, err
	}
	shards, err := k.host.TenantShards(ctx, true)
	return tables, shards, err
}

// CompleteStatus adds the failures of automatic changes to a node's status. It needs a Host.
func (k *Keeper) CompleteStatus(st *kv.Status) { st.Tenants.Failures = k.tenants.Failures() }
