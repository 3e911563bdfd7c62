package auth

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// DefaultTenant names the keys outside all tenants.
	DefaultTenant = "default"
	// DeletedTenant is the tenant of a user whose own was deleted. No tenant can have this name.
	DeletedTenant = "(deleted)"
)

// Tenant says who reaches a tenant's shard (decision 50). The zero Tenant is the default tenant.
type Tenant struct {
	Name  string     `json:"name"`
	Shard kv.ShardID `json:"shard"`
	// FirstShard is the shard with which it was created, 0 if it still has that.
	FirstShard kv.ShardID `json:"first_shard,omitempty"`
	// Prefix is empty if the tenant has a key space of its own. Otherwise it has these keys of the
	// cluster. Prefixes don't overlap.
	Prefix []byte   `json:"prefix,omitempty"`
	Share  kv.Share `json:"share,omitzero"`
	// OwnsUser is true if the user of the same name was created with the tenant.
	OwnsUser bool `json:"owns_user,omitempty"`
	// Handover is set while the prefix passes from or to the default tenant, and in a restore.
	Handover Handover `json:"handover,omitzero"`
}

// Handover is a change of the tenant that has a prefix. Requests for its keys wait meanwhile.
type Handover struct {
	// ID tells it from other handovers of the same shard.
	ID string `json:"id"`
	// Back is true if the prefix returns to the default tenant.
	Back bool `json:"back,omitempty"`
	// Restore is true if the keys pass to a new shard of the same tenant, with or without a prefix.
	Restore bool `json:"restore,omitempty"`
}

var tenantName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$`)

// CheckTenantName returns kv.ErrInvalid unless a new tenant may have the name.
func CheckTenantName(name string) error {
	switch {
	case name == DefaultTenant:
		return kv.Invalid("the name %q stands for the keys outside all tenants", name)
	case !tenantName.MatchString(name):
		return kv.Invalid("the tenant's name is %.140q; it must have 1 to 128 letters, digits, "+
			"dots, hyphens or underscores, and begin with a letter or digit", name)
	}
	return nil
}

// Tenant returns a tenant, or kv.ErrTenantNotFound.
func (t *Tables) Tenant(name string) (Tenant, error) {
	i, found := t.findTenant(name)
	if !found {
		return Tenant{}, noTenant(name)
	}
	return t.Tenants[i], nil
}

func (t *Tables) findTenant(name string) (int, bool) {
	return slices.BinarySearchFunc(t.Tenants, name, func(e Tenant, name string) int {
		return strings.Compare(e.Name, name)
	})
}

func noTenant(name string) error {
	return kv.Because(kv.ErrTenantNotFound, "there is no tenant %q", name)
}

// withTenants returns the tables with other tenants, at the next revision.
func (t Tables) withTenants(tenants []Tenant) Tables {
	t.Tenants = tenants
	t.Revision++
	return t
}

// ChangeTenant lets edit change a copy of a tenant, but not its name or prefix.
func ChangeTenant(name string, edit func(*Tenant) error) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findTenant(name)
		if !found {
			return t, noTenant(name)
		}
		tenant := t.Tenants[i]
		if err := edit(&tenant); err != nil {
			return t, err
		}
		if reflect.DeepEqual(tenant, t.Tenants[i]) {
			return t, errUnchanged
		}
		return t.withTenants(replaced(t.Tenants, i, tenant)), nil
	}
}

// DropShards orders the deletion of shards, except those that a tenant has.
func DropShards(shards ...kv.ShardID) Change {
	return func(t Tables) (Tables, error) {
		unused := slices.DeleteFunc(slices.Clone(shards), t.usesShard)
		if len(unused) == 0 {
			return t, errUnchanged
		}
		t.Dropped = slices.Concat(t.Dropped, unused)
		t.Revision++
		return t, nil
	}
}

func (t *Tables) usesShard(id kv.ShardID) bool {
	return slices.ContainsFunc(t.Tenants, func(e Tenant) bool { return e.Shard == id })
}

func (t *Tables) hasUsers(tenant string) bool {
	return slices.ContainsFunc(t.Users, func(u User) bool { return u.Tenant == tenant })
}

func addTenant(tenant Tenant) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findTenant(tenant.Name)
		switch err := cmp.Or(CheckTenantName(tenant.Name), tenant.Share.Check()); {
		case err != nil:
			return t, err
		case !t.Enabled:
			return t, errTenantsNeedAuth
		case found:
			return t, kv.Because(ErrTenantExists, "there is a tenant %q already", tenant.Name)
		}
		return t.withTenants(slices.Insert(slices.Clone(t.Tenants), i, tenant)), nil
	}
}

// JoinTenant gives a tenant to users who have none.
func JoinTenant(tenant string, users []string) Change {
	return func(t Tables) (Tables, error) {
		for _, name := range users {
			switch u, err := t.User(name); {
			case err != nil:
				return t, err
			case u.Tenant == tenant:
			case t.named(tenant) == nil || tenant == DefaultTenant:
				return t, noTenant(tenant)
			case u.Has(Root):
				return t, errRootInTenant(name)
			case u.Tenant == "" || t.named(u.Tenant) == nil:
				t = t.withUserIn(name, tenant)
			default:
				return t, kv.Because(ErrNotAllowed, "user %q belongs to the tenant %q", name,
					u.Tenant)
			}
		}
		return t, nil
	}
}

// withUserIn returns the tables in which an existing user belongs to a tenant.
func (t Tables) withUserIn(user, tenant string) Tables {
	i, _ := t.findUser(user)
	u := t.Users[i]
	u.Tenant = tenant
	return t.withUsers(replaced(t.Users, i, u))
}

func errRootInTenant(user string) error {
	return kv.Invalid("user %q can't both have the role root and belong to a tenant", user)
}

// removeTenant drops a tenant, its shard and the user that it owns. Other users pass to heir.
func removeTenant(name, heir string) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findTenant(name)
		if !found {
			return t, errUnchanged
		}
		gone := t.Tenants[i]
		t.Tenants = slices.Delete(slices.Clone(t.Tenants), i, i+1)
		t.Users = slices.DeleteFunc(slices.Clone(t.Users), func(u User) bool {
			return gone.OwnsUser && u.Name == name && u.Tenant == name
		})
		for i := range t.Users {
			if t.Users[i].Tenant == name {
				t.Users[i].Tenant = heir
			}
		}
		return DropShards(gone.Shard)(t)
	}
}
