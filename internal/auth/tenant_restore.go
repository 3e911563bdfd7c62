package auth

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Identity tells a tenant from earlier ones of its name. A restore does not change it.
func (t *Tenant) Identity() kv.ShardID { return cmp.Or(t.FirstShard, t.Shard) }

// TenantSettings say whose keys a file has.
type TenantSettings struct {
	Name       string   `json:"name"`
	Prefix     []byte   `json:"prefix_base64,omitempty"`
	QuotaBytes int64    `json:"quota_bytes"`
	Share      kv.Share `json:"share,omitzero"`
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
			return &TenantSettings{t.Name, t.Prefix, shards[i].QuotaBytes, t.Share}, nil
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

// RestoreTenant gives a tenant a new shard, which n.Prepare fills. old is the shard to replace, or
// 0 to create the tenant. It deletes the other shards of that name, which earlier attempts have
// left. It needs the role root.
func (k *Keeper) RestoreTenant(ctx context.Context, n NewTenant, old kv.ShardID) (err error) {
	ctx, a := k.audit(ctx, "RestoreTenant")
	a.text("name", n.Name)
	defer func() { err = a.end(err) }()
	tables, err := k.forTenantChange(ctx)
	if err == nil {
		_, err = n.replace(old, 0)(*tables) // a refusal should cost no shard
	}
	if err != nil {
		return err
	}
	leftovers, err := k.detachedShards(ctx, tables, n.Name)
	if err != nil {
		return err
	}
	shard, err := k.host.AddTenant(ctx, n.Name, n.QuotaBytes)
	if err != nil {
		return err
	}
	if err = n.Prepare(ctx, shard); err == nil {
		err = k.change(ctx, All(n.replace(old, shard), DropShards(leftovers...)), a.auditEntry)
	}
	if err != nil {
		k.discard(ctx, shard)
	}
	return err
}

// replace puts a shard in the place of old. Calls wait for the handover, so that none reaches the
// new shard while a node may still admit one to the old.
func (n *NewTenant) replace(old, shard kv.ShardID) Change {
	if old == 0 {
		return n.add(shard)
	}
	return All(ChangeTenant(n.Name, func(t *Tenant) error {
		if t.Shard != old || t.inHandover() && !t.Handover.Restore {
			return kv.Because(kv.ErrConflict, "another command has changed the tenant %q", n.Name)
		}
		t.FirstShard = t.Identity()
		t.Shard, t.Handover = shard, Handover{ID: rand.Text(), Restore: true}
		return nil
	}), JoinTenant(n.Name, n.Users), DropShards(old))
}
