package auth

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
)

// RefuseTenant is for what acts on the whole cluster. It returns kv.ErrInvalid if the caller has
// asked for a tenant other than the default one.
func RefuseTenant(what, asked string) error {
	if asked == "" || asked == DefaultTenant {
		return nil
	}
	return kv.Invalid("%s does not act inside the tenant %.140q; name no tenant", what, asked)
}

// OmittedTenants returns the tenants that a request has left out, if it is root's, has gone to the
// default tenant, and has not asked for that. k may be nil.
func (k *Keeper) OmittedTenants(ctx context.Context, withStates bool) ([]kv.TenantShard, error) {
	if !k.HasTenants() || k.host == nil || BoundShard(ctx) != kv.DefaultTenant ||
		sessionOf(ctx).credentials().Tenant != "" {
		return nil, nil
	}
	var isRoot bool
	err := k.check(ctx, false, func(_ *User, r *rights) error {
		isRoot = r.root
		return nil
	})
	if err != nil || !isRoot {
		return nil, err
	}
	return k.host.TenantShards(ctx, withStates)
}
