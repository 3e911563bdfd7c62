package auth

import (
	"cmp"
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

// TenantSettings say whose keys a file has.
type TenantSettings struct {
	Name       string   `json:"name"`
	Prefix     []byte   `json:"prefix_base64,omitempty"`
	QuotaBytes int64    `json:"quota_bytes"`
	Share      kv.Share `json:"share,omitzero"`
	// Cluster and ID tell the tenant from others of its name.
	Cluster kv.ClusterID `json:"cluster_id,string,omitempty"`
	ID      kv.TenantID  `json:"id,omitempty"`
}

// SettingsOf returns those of a tenant in a cluster.
func SettingsOf(t *Tenant, in kv.ClusterID, quotaBytes int64) *TenantSettings {
	return &TenantSettings{t.Name, t.Prefix, quotaBytes, t.Share, in, t.Identity()}
}

// Check returns kv.ErrInvalid if a file is that of another tenant than the wanted one. s is nil for
// a file that does not say.
func (s *TenantSettings) Check(file, wanted string) error {
	if s == nil || s.Name == wanted {
		return nil
	}
	return kv.Invalid("%s has the keys of the tenant %q, not of %q; if you mean these, give "+
		"--from-tenant %[2]q", file, s.Name, wanted)
}

// BoundSettings returns the settings of the tenant that a request has reached, and nil for the
// default tenant. k may be nil.
func (k *Keeper) BoundSettings(ctx context.Context) (*TenantSettings, error) {
	if BoundShard(ctx) == kv.DefaultTenant {
		return nil, nil
	}
	t := sessionOf(ctx).tenant()
	shards, err := k.host.TenantShards(ctx, false)
	for i := range shards {
		if shards[i].ID == t.Shard {
			return SettingsOf(t, k.host.Standing().Cluster, shards[i].QuotaBytes), nil
		}
	}
	return nil, cmp.Or(err, errTenantChanged)
}

// WithOnly returns the tables for a new cluster that has the shards of only some tenants.
// The others count as deleted.
func (t Tables) WithOnly(hasShard func(kv.ShardID) bool) *Tables {
	t.Tenants = slices.DeleteFunc(slices.Clone(t.Tenants), func(e Tenant) bool {
		return !hasShard(e.Shard)
	})
	t.Users, t.Dropped = slices.Clone(t.Users), nil
	for i, u := range t.Users {
		if _, found := t.findTenant(u.Tenant); !found && u.Tenant != "" {
			t.Users[i].Tenant = DeletedTenant
		}
	}
	return &t
}

// BeforeClaim returns the tables without a tenant, whose users return to the default one.
func (t Tables) BeforeClaim(tenant string) *Tables {
	t.Tenants = slices.DeleteFunc(slices.Clone(t.Tenants), func(e Tenant) bool {
		return e.Name == tenant
	})
	t.Users = slices.Clone(t.Users)
	for i := range t.Users {
		if t.Users[i].Tenant == tenant {
			t.Users[i].Tenant = ""
		}
	}
	return &t
}

// RestoreTenant gives a tenant a new shard, which n fills. old is the shard to replace, or 0 to
// create the tenant. It needs the role root.
func (k *Keeper) RestoreTenant(ctx context.Context, n NewTenant, old kv.ShardID) (err error) {
	ctx, a := k.audit(ctx, "RestoreTenant")
	a.text("name", n.Name)
	defer func() { err = a.end(err) }()
	v, err := k.forCatalogChange(ctx)
	if err != nil {
		return err
	}
	if old == 0 {
		_, err = k.create(ctx, v, &n, a.auditEntry)
		return err
	}
	t, users := v.tables.named(n.Name), JoinTenant(n.Name, n.Users)
	if t == nil || t.Shard != old {
		return tenancy.ErrAbandoned
	}
	if _, err := users(v.tables); err != nil { // a refusal should cost no shard
		return err
	}
	fill := n.fill(t.Settings(n.QuotaBytes))
	if t.Since != 0 { // else it was not imported, so it has no shard
		fill.Replaces = old
	}
	if _, err := k.tenants.Fill(ctx, fill); err != nil {
		return err
	}
	return k.change(ctx, users, a.auditEntry)
}
