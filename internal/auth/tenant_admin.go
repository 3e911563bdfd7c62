package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

var (
	// ErrTenantExists refuses a second tenant of the same name.
	ErrTenantExists = errors.New("the tenant exists already")

	errNoHost = kv.Invalid("this store can't have tenants")
	// Clients of etcd don't send their credentials while authentication is disabled.
	errTenantsNeedAuth = kv.Because(ErrNotEnabled, "tenants need authentication, after which "+
		`every client needs a user: run "miruvor user add root --role root" and `+
		`"miruvor auth enable", then try again with --user root`)
)

// NewTenant describes a tenant for CreateTenant.
type NewTenant struct {
	Name string
	// Users exist already. Without any, a user of the tenant's name is added, with PasswordHash.
	Users        []string
	PasswordHash []byte
	QuotaBytes   int64
	Share        kv.Share
	// Adopt takes the newest shard of this name that has no tenant, with its keys and quota.
	Adopt bool
	// Prepare, unless it is nil, runs before any caller can reach the shard.
	Prepare func(context.Context, kv.ShardID) error
}

// CreateTenant creates a tenant's shard, and then its entry. It needs the role root. It returns
// ErrTenantExists and ErrNotEnabled. The result has a FirstShard if a tenant that had lost its
// shard has adopted another; that keeps its users.
func (k *Keeper) CreateTenant(ctx context.Context, n NewTenant) (_ Tenant, err error) {
	ctx, a := k.audit(ctx, "CreateTenant")
	a.text("name", n.Name)
	defer func() { err = a.end(err) }()
	tables, err := k.forTenantChange(ctx)
	var gone kv.ShardID
	if err == nil && n.Adopt {
		gone, err = k.goneShard(ctx, tables, n.Name)
	}
	if err == nil {
		_, err = n.replace(gone, 0)(*tables) // a refusal should cost no shard
	}
	if err != nil {
		return Tenant{}, err
	}
	shard, leftovers, err := k.shardFor(ctx, tables, &n)
	if err == nil && n.Prepare != nil {
		err = n.Prepare(ctx, shard)
	}
	if err == nil {
		err = k.change(ctx, All(n.replace(gone, shard), DropShards(leftovers...)), a.auditEntry)
	}
	if err != nil && shard != 0 && !n.Adopt {
		k.discard(ctx, shard)
	}
	created := n.entry(shard)
	created.FirstShard = gone
	return created, err
}

// goneShard returns the shard of a tenant if the shard map has removed it, and else 0. A recovery
// may keep the map from after a restore, and the users from before.
func (k *Keeper) goneShard(ctx context.Context, t *Tables, name string) (kv.ShardID, error) {
	i, found := t.findTenant(name)
	if !found {
		return 0, nil
	}
	if _, err := k.host.Tenant(ctx, t.Tenants[i].Shard); !errors.Is(err, kv.ErrTenantNotFound) {
		return 0, err
	}
	return t.Tenants[i].Shard, nil
}

func (n *NewTenant) entry(shard kv.ShardID) Tenant {
	return Tenant{Name: n.Name, Shard: shard, Share: n.Share, OwnsUser: len(n.Users) == 0}
}

// add adds the tenant's entry and users.
func (n *NewTenant) add(shard kv.ShardID) Change {
	if len(n.Users) > 0 {
		return All(addTenant(n.entry(shard)), JoinTenant(n.Name, n.Users))
	}
	addUser := func(t Tables) (Tables, error) {
		if _, found := t.findUser(n.Name); found {
			return t, kv.Because(ErrNotAllowed,
				"there is a user %q already; --for %[1]s gives it the tenant", n.Name)
		}
		return AddUser(n.Name, n.PasswordHash)(t)
	}
	return All(addTenant(n.entry(shard)), addUser, JoinTenant(n.Name, []string{n.Name}))
}

// forTenantChange returns the newest tables, if the caller may change tenants.
func (k *Keeper) forTenantChange(ctx context.Context) (*Tables, error) {
	v, err := k.newest(ctx)
	if err == nil {
		err = k.requireRoot(ctx, "change tenants")
	}
	switch {
	case err != nil:
		return nil, err
	case k.host == nil:
		return nil, errNoHost
	}
	return &v.tables, nil
}

// shardFor returns the shard for a new tenant, and the empty ones that earlier attempts have left.
func (k *Keeper) shardFor(
	ctx context.Context, t *Tables, n *NewTenant,
) (shard kv.ShardID, leftovers []kv.ShardID, err error) {
	leftovers, err = k.detachedShards(ctx, t, n.Name)
	switch {
	case err != nil:
		return 0, nil, err
	case n.Adopt && len(leftovers) == 0:
		return 0, nil, kv.Invalid("there is no detached shard named %q to adopt", n.Name)
	case n.Adopt:
		shard = slices.Max(leftovers)
		_, err = k.firstKey(ctx, shard, nil) // an unfinished copy refuses
		return shard, nil, err
	}
	for _, id := range leftovers {
		switch resp, err := k.firstKey(ctx, id, nil); {
		case err != nil && !errors.Is(err, kv.ErrTenantNotFound):
			return 0, nil, fmt.Errorf("shard %d is left of a tenant %q, and miruvor tenant delete "+
				"removes it: %w", id, n.Name, err)
		case resp.Revision > 1:
			return 0, nil, kv.Because(ErrTenantExists, "shard %d has data of a tenant %q; keep it "+
				"with miruvor tenant create --adopt, or run miruvor tenant delete", id, n.Name)
		}
	}
	shard, err = k.host.AddTenant(ctx, n.Name, n.QuotaBytes)
	if err != nil {
		return 0, nil, err
	}
	return shard, leftovers, nil
}

// detachedShards returns the shards of a name that the tables don't know.
func (k *Keeper) detachedShards(
	ctx context.Context, t *Tables, name string,
) (ids []kv.ShardID, err error) {
	shards, err := k.host.TenantShards(ctx, false)
	for i := range shards {
		s := &shards[i]
		if s.Name == name && !t.usesShard(s.ID) && !slices.Contains(t.Dropped, s.ID) {
			ids = append(ids, s.ID)
		}
	}
	return ids, err
}

// firstKey reads the first key that a tenant has under a prefix.
func (k *Keeper) firstKey(
	ctx context.Context, shard kv.ShardID, prefix []byte,
) (_ kv.RangeResponse, err error) {
	var store kv.Store = k.host
	if shard != kv.DefaultTenant {
		if store, err = k.host.Tenant(ctx, shard); err != nil {
			return kv.RangeResponse{}, err
		}
	}
	req := kv.RangeRequest{Range: kv.PrefixRange(prefix), Limit: 1, KeysOnly: true}
	return store.Range(ctx, req)
}

// discard deletes new shards after a failure, unless their tenants were recorded after all.
func (k *Keeper) discard(ctx context.Context, shards ...kv.ShardID) {
	ctx, cancel := context.WithTimeout(AsNode(context.WithoutCancel(ctx)), newestTimeout)
	defer cancel()
	if err := k.change(ctx, DropShards(shards...), nil); err != nil {
		k.log.Warn("shards without a tenant may be left; see miruvor tenant list",
			"shards", shards, "err", err)
	}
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
	change := All(ChangeTenant(name, func(t *Tenant) error {
		if u.Share != nil {
			t.Share = *u.Share
		}
		return t.Share.Check()
	}), JoinTenant(name, u.Users))
	tables, err := k.forTenantChange(ctx)
	if err != nil {
		return err
	}
	if _, err := change(*tables); err != nil && !errors.Is(err, errUnchanged) {
		return err
	}
	if u.Prepare != nil {
		if err := u.Prepare(ctx, tables.named(name).Shard); err != nil {
			return err
		}
	}
	if u.QuotaBytes != nil {
		a.number("quota_bytes", *u.QuotaBytes)
		if err := k.host.SetTenantQuota(ctx, tables.named(name).Shard, *u.QuotaBytes); err != nil {
			return err
		}
	}
	return k.change(ctx, change, a.auditEntry)
}

// DeleteTenant deletes a tenant, and all shards of its name. It needs the role root.
func (k *Keeper) DeleteTenant(ctx context.Context, name string) (err error) {
	ctx, a := k.audit(ctx, "DeleteTenant")
	a.text("name", name)
	defer func() { err = a.end(err) }()
	tables, err := k.forTenantChange(ctx)
	if err != nil {
		return err
	}
	detached, err := k.detachedShards(ctx, tables, name)
	if err != nil {
		return err
	}
	if _, found := tables.findTenant(name); !found && len(detached) == 0 {
		return noTenant(name)
	}
	change := All(removeTenant(name, DeletedTenant), DropShards(detached...))
	return k.change(ctx, change, a.auditEntry)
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
