package auth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/hosting"
	"github.com/miruvor/miruvor/internal/kv"
)

// NewTenant describes a tenant for CreateTenant.
type NewTenant struct {
	Name string
	// Users exist already. Without any, a user of the tenant's name is added, with PasswordHash.
	Users        []string
	PasswordHash []byte
	QuotaBytes   int64
	Share        kv.Share
	// Prefix takes these keys from the default tenant, and the users who may use no others.
	Prefix []byte
	// Adopt takes the newest shard of this name that has no tenant, with its keys and quota.
	Adopt bool
	// These are those of hosting.Fill.
	Prepare, Finish func(context.Context, kv.ShardID) error
	Force           bool
	Former          kv.TenantID
}

func (n *NewTenant) entry(shard kv.ShardID) Tenant {
	return Tenant{
		Name: n.Name, Shard: shard, Share: n.Share,
		Prefix:   append([]byte(nil), n.Prefix...), // nil if it is empty, as after decoding
		OwnsUser: len(n.Users)+len(n.Prefix) == 0,
	}
}

func (n *NewTenant) fill(s placement.Settings) *hosting.Fill {
	return &hosting.Fill{
		Settings: s, Force: n.Force, Prepare: n.Prepare, Finish: n.Finish,
		Outcome: tenancy.Outcome{QuotaBytes: n.QuotaBytes, Former: n.Former},
	}
}

// CreateTenant creates a tenant, and then gives it its users. It needs the role root. It returns
// kv.ErrTenantExists and ErrNotEnabled. A tenant that had lost its shard can adopt another, or
// claim its prefix again; it keeps its ID and users.
func (k *Keeper) CreateTenant(ctx context.Context, n NewTenant) (_ Tenant, err error) {
	ctx, a := k.audit(ctx, "CreateTenant")
	a.text("name", n.Name)
	defer func() { err = a.end(err) }()
	v, err := k.forCatalogChange(ctx)
	if err != nil {
		return Tenant{}, err
	}
	if old, missing := v.tables.Tenant(n.Name); missing == nil && n.Adopt {
		old.ID = old.Identity()
		if old.Shard, err = k.tenants.Adopt(ctx, old.Settings(0)); err != nil {
			return Tenant{}, err
		}
		return old, k.change(ctx, JoinTenant(n.Name, n.Users), a.auditEntry)
	}
	if s := tenancy.Current(v.shards, n.Name); s != nil && s.Tenant.Lost && len(n.Prefix) > 0 {
		t := n.entry(0)
		t.Shard, err = k.tenants.Claim(ctx, t.Settings(n.QuotaBytes))
		return t, err
	}
	t, err := k.create(ctx, v, &n, a.auditEntry)
	if errors.Is(err, kv.ErrTenantExists) {
		return k.finishCreate(ctx, &n, err, a.auditEntry)
	}
	return t, err
}

// finishCreate gives a tenant its users, if the same command has created it and was interrupted.
// Otherwise it returns the error exists.
func (k *Keeper) finishCreate(
	ctx context.Context, n *NewTenant, exists error, a *auditEntry,
) (Tenant, error) {
	v := k.latest()
	s := tenancy.Current(v.shards, n.Name)
	if s == nil || s.Tenant.Lost || v.tables.hasUsers(n.Name) || n.Prepare != nil {
		return Tenant{}, exists
	}
	t, quota := n.entry(s.ID), cmp.Or(n.QuotaBytes, kv.TenantQuotaDefault)
	if !reflect.DeepEqual(s.Tenant.Settings, t.Settings(quota)) {
		return Tenant{}, exists
	}
	if first, err := k.tenants.FirstKey(ctx, s.ID); first.Revision != kv.FirstRevision {
		return Tenant{}, cmp.Or(err, exists)
	}
	return t, k.change(ctx, n.addUsers(s.ID), a)
}

func (k *Keeper) create(
	ctx context.Context, v *view, n *NewTenant, a *auditEntry,
) (t Tenant, err error) {
	t = n.entry(0)
	if err = k.checkNew(ctx, v, n); err == nil && !n.Adopt && n.Finish == nil {
		err = k.discardEmpty(ctx, tenancy.Detached(k.shardMap(), n.Name))
	}
	switch settings := t.Settings(n.QuotaBytes); {
	case err != nil:
	case n.Adopt:
		t.Shard, err = k.tenants.Adopt(ctx, settings)
	case len(n.Prefix) > 0:
		t.Shard, err = k.tenants.Claim(ctx, settings)
	default:
		t.Shard, err = k.tenants.Fill(ctx, n.fill(settings))
	}
	if errors.Is(err, tenancy.ErrAbandoned) && k.latest().tables.named(n.Name) != nil {
		err = tenancy.Exists(n.Name)
	}
	if err != nil {
		return Tenant{}, err
	}
	err = k.change(ctx, n.addUsers(t.Shard), a)
	if err != nil && !errors.Is(err, kv.ErrTenantExists) {
		err = kv.Because(err, "the tenant is created, but may lack its users: %v", err)
	}
	return t, err
}

// tenantsBytesMax leaves room in the record to change and delete tenants.
const tenantsBytesMax = kv.RecordBytesMax - 32<<10

// size returns that of the tables in a backup. A restore has to fit them into one record.
func (t *Tables) size() int {
	data, _ := json.Marshal(t) // it has no type that can fail
	return len(data)
}

func (t *Tables) checkRoom() error {
	if t.size() > tenantsBytesMax {
		return kv.Invalid("there is no room for more tenants: with their users and roles they "+
			"take %d KiB, the limit; delete some of them", tenantsBytesMax>>10)
	}
	return nil
}

// checkNew refuses a tenant before it costs a shard.
func (k *Keeper) checkNew(ctx context.Context, v *view, n *NewTenant) error {
	after, err := All(list(n.entry(0)), n.addUsers(0))(v.tables)
	if err != nil {
		return err
	}
	if err := after.checkRoom(); err != nil {
		return err
	}
	if !n.Adopt && n.Finish == nil { // otherwise the tenant will have keys when its users join
		if _, err := k.checkJoins(ctx, v, &after); err != nil {
			return err
		}
	}
	isInside := func(u User) bool {
		keys, ok := rightsOf(&v.tables, &u).span()
		return ok && kv.PrefixRange(n.Prefix).ContainsRange(keys)
	}
	if len(n.Prefix) > 0 && !slices.ContainsFunc(v.tables.Users, isInside) {
		return kv.Invalid("no user has permissions under %q alone, so the tenant would have none; "+
			"add the user and its role first", n.Prefix)
	}
	return nil
}

// addUsers gives the tenant of a shard its users.
func (n *NewTenant) addUsers(shard kv.ShardID) Change {
	return func(t Tables) (Tables, error) {
		switch now := t.named(n.Name); {
		case now == nil || now.Identity() != kv.TenantID(shard):
			return t, tenancy.ErrAbandoned
		case now.HasOwnKeys() && t.hasUsers(n.Name): // the same command has run twice
			return t, tenancy.Exists(n.Name)
		case !now.OwnsUser:
			return JoinTenant(n.Name, n.Users)(t)
		}
		if _, found := t.findUser(n.Name); found {
			return t, kv.Because(ErrNotAllowed,
				"there is a user %q already; --for %[1]s gives it the tenant", n.Name)
		}
		return All(AddUser(n.Name, n.PasswordHash), JoinTenant(n.Name, []string{n.Name}))(t)
	}
}

// discardEmpty removes a detached shard, which may be nil. It refuses one that has had keys.
func (k *Keeper) discardEmpty(ctx context.Context, s *placement.Shard) error {
	if s == nil {
		return nil
	}
	switch first, err := k.tenants.FirstKey(ctx, s.ID); {
	case err != nil:
		return fmt.Errorf("shard %d is left of a tenant %q, and miruvor tenant delete removes it: "+
			"%w", s.ID, s.Tenant.Name, err)
	case first.Revision > kv.FirstRevision:
		return kv.Because(kv.ErrTenantExists, "shard %d has data of a tenant %q; keep it with "+
			"miruvor tenant create --adopt, or run miruvor tenant delete", s.ID, s.Tenant.Name)
	}
	return k.tenants.Change(ctx, tenancy.Discard(s.ID))
}

// list adds a tenant to a copy of the tables, so that checkNew can judge them as they will be.
func list(tenant Tenant) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findTenant(tenant.Name)
		switch err := cmp.Or(tenancy.CheckName(tenant.Name), tenant.Share.Check()); {
		case err != nil:
			return t, err
		case !t.Enabled:
			return t, errTenantsNeedAuth
		case found:
			return t, tenancy.Exists(tenant.Name)
		}
		t.Tenants = slices.Insert(slices.Clone(t.Tenants), i, tenant)
		t.Revision++
		return t, nil
	}
}
