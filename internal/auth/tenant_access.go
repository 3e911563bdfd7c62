package auth

import (
	"context"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/hosting"
	"github.com/miruvor/miruvor/internal/kv"
)

// Host is implemented by a kv.RecordStore that can have tenants.
type Host interface {
	kv.Tenant
	kv.TenantAdmin
	hosting.Node
	// Level returns the lowest feature level of the members.
	Level() wire.Level
	// TrustUsersFor says for how long from now the node can check its callers.
	TrustUsersFor(d time.Duration)
	// NoteAuth records whether authentication is enabled. HadAuth returns that, also after a crash.
	NoteAuth(enabled bool) error
	HadAuth() bool
	// NoteUsers and NotedUsers do the same for the record of the users, while it is enabled.
	NoteUsers(r kv.Record) error
	NotedUsers() kv.Record
}

// Shards returns the tenants' shards, without any check of callers. It is nil without a Host.
func (k *Keeper) Shards() kv.TenantAdmin { return k.host }

// Hosting returns the manager of the tenants, which checks no permissions.
func (k *Keeper) Hosting() *hosting.Manager { return k.tenants }

// HasTenants reports whether this node knows of a tenant. k may be nil.
func (k *Keeper) HasTenants() bool {
	if k == nil {
		return false
	}
	v := k.latest()
	return v != nil && len(v.tables.Tenants) > 0
}

func anyUser(*User, *rights) error { return nil }

// owner allows root, and a user who may read and write all of its tenant.
func owner(what string) func(*User, *rights) error {
	return func(u *User, r *rights) error {
		if r.root || r.owner {
			return nil
		}
		return denied(u, "%s: that needs the role root", what)
	}
}

func copyOf(t *Tenant, err error) (Tenant, error) {
	if err != nil {
		return Tenant{}, err
	}
	return *t, nil
}

// TenantOf returns the caller's tenant, and binds the request to it. It needs a user.
func (k *Keeper) TenantOf(ctx context.Context) (Tenant, error) {
	return copyOf(k.admit(ctx, target{}, anyUser))
}

// TenantOfKeys is TenantOf for a request about some keys. If one tenant has them all, it is that.
func (k *Keeper) TenantOfKeys(ctx context.Context, keys kv.Range) (Tenant, error) {
	if t, err := k.admit(ctx, target{keys: &keys}, anyUser); err == nil {
		return *t, nil
	}
	return k.TenantOf(ctx)
}

// RequireOwner is TenantOf for what etcd reserves for root, and a tenant may do to itself. what is
// as for RequireRoot.
func (k *Keeper) RequireOwner(ctx context.Context, what string) (Tenant, error) {
	ctx, a := k.audit(ctx, what)
	t, err := k.admit(ctx, target{}, owner(what))
	return copyOf(t, a.end(err))
}

// RequireOutsider guards figures about the whole cluster: while there are tenants, they need a user
// who belongs to none. It needs no quorum. k may be nil.
func (k *Keeper) RequireOutsider(ctx context.Context, what string) error {
	if !k.HasTenants() {
		return nil
	}
	return k.check(ctx, true, func(u *User, _ *rights) error {
		if u.Tenant != "" {
			return denied(u, "%s: it belongs to a tenant", what)
		}
		return nil
	})
}

// ForSnapshot returns the users and roles for a snapshot of the caller's tenant, and the context in
// which to read its keys. It refuses one that could be taken for a backup of all tenants.
func (k *Keeper) ForSnapshot(ctx context.Context) (context.Context, *Tables, error) {
	ctx, err := k.ForAllKeys(ctx, "take a snapshot")
	if err != nil || BoundShard(ctx) != kv.DefaultTenant {
		return ctx, &Tables{Revision: 1}, err
	}
	all, err := k.Tables(ctx, nil)
	switch {
	case err != nil:
		return ctx, nil, err
	case len(all.Tenants) > 0 && sessionOf(ctx).credentials().Tenant == "":
		return ctx, nil, kv.Invalid("a snapshot has one key space, so a cluster with tenants " +
			"can't be saved as a whole: use miruvor backup or --follow-tenant, " +
			"or sign in as a tenant")
	}
	own := *all
	own.Users = slices.DeleteFunc(slices.Clone(all.Users), func(u User) bool {
		return u.Tenant != ""
	})
	return ctx, &own, nil
}

// ForAllKeys is RequireOwner. It returns a context that may read from the first key to the last,
// even if the tenant has only a prefix.
func (k *Keeper) ForAllKeys(ctx context.Context, what string) (context.Context, error) {
	t, err := k.RequireOwner(ctx, what)
	if len(t.Prefix) > 0 {
		ctx = AsNode(ctx)
	}
	return ctx, err
}
