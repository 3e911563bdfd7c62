package auth

import (
	"context"
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// StandbyTenant is Credentials.Tenant of a cluster that follows this one, and knows of tenants. It
// chooses the caller's own tenant. No tenant can have this name.
const StandbyTenant = "(standby)"

// IsStandby reports whether a call has StandbyTenant.
func IsStandby(ctx context.Context) bool { return sessionOf(ctx).asked() == StandbyTenant }

// ExactTenant returns a Credentials.Tenant that chooses no later tenant of the same name.
func ExactTenant(name string, id kv.TenantID) string {
	return fmt.Sprintf("%s#%d", name, uint64(id))
}

// chosen returns the tenant of a Credentials.Tenant, or nil.
func (r *rights) chosen(asked string) *Tenant {
	if asked == StandbyTenant {
		return r.home
	}
	name, _, isExact := strings.Cut(asked, "#")
	t := r.view.tables.named(name)
	if t != nil && isExact && asked != ExactTenant(name, t.Identity()) {
		return nil
	}
	return t
}

// routeForwarded refuses a standby's transaction for keys that have passed to a tenant. The standby
// holds it until it knows that tenant.
func (r *rights) routeForwarded(q target) (*Tenant, error) {
	t, err := r.routeByKeys(nil, q)
	if t != nil && t != r.home {
		return nil, errPaused
	}
	return r.home, err
}

// ForStandby returns the tables of a record with the ID of each user's tenant, and without the
// tenants themselves and the key for tokens.
func (t Tables) ForStandby(m *placement.Map) Tables {
	t = t.joined(tenancy.NewCatalog(m, t.Tenants)).record(&view{shards: m})
	t.Tenants, t.Dropped, t.TokenKey, t.SignedOut = nil, nil, nil, nil
	return t
}

// AdmitStandby is RequireRoot for a poll. Only a refusal gets a line in the audit log.
func (k *Keeper) AdmitStandby(ctx context.Context, what string) error {
	if k.requireRoot(ctx, what) == nil {
		return nil
	}
	return k.RequireRoot(ctx, what)
}

// checkOwnsCatalog refuses a change of tenants in a standby, a fenced cluster or a read-only one.
func (k *Keeper) checkOwnsCatalog() error {
	switch mode, _ := k.host.Mode(); {
	case k.policy.ReadOnly:
		return kv.ErrReadOnly
	case mode.Replays():
		return kv.Invalid("the cluster follows another one, and has only the tenants of that; " +
			"change them there, or after the promotion")
	case mode != wire.ModePrimary:
		return kv.Because(kv.ErrFenced, "the cluster is fenced; change tenants in the one that "+
			"has taken over")
	}
	return nil
}
