package auth

import (
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// DefaultTenant names the keys outside all tenants.
	DefaultTenant = tenancy.DefaultName
	// DeletedTenant is the tenant of a user whose own was deleted. No tenant can have this name.
	DeletedTenant = "(deleted)"
)

// Tenant is an entry of the catalog.
type Tenant = tenancy.Tenant

// Tenant returns a tenant, or kv.ErrTenantNotFound.
func (t *Tables) Tenant(name string) (Tenant, error) {
	i, found := t.findTenant(name)
	if !found {
		return Tenant{}, tenancy.NotFound(name)
	}
	return t.Tenants[i], nil
}

func (t *Tables) findTenant(name string) (int, bool) {
	return slices.BinarySearchFunc(t.Tenants, name, func(e Tenant, name string) int {
		return strings.Compare(e.Name, name)
	})
}

func (t *Tables) hasUsers(tenant string) bool {
	return slices.ContainsFunc(t.Users, func(u User) bool { return u.Tenant == tenant })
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
				return t, tenancy.NotFound(tenant)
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

// leaveTenant removes the user that a tenant owns, and takes all rights from its others.
func leaveTenant(gone *Tenant) Change {
	return func(t Tables) (Tables, error) {
		if now := t.named(gone.Name); now == nil || now.Identity() != gone.Identity() {
			return t, errUnchanged
		}
		t.Tenants = slices.DeleteFunc(slices.Clone(t.Tenants), func(e Tenant) bool {
			return e.Name == gone.Name && e.Since == 0 // it was not imported, so it has no shard
		})
		users := slices.DeleteFunc(slices.Clone(t.Users), func(u User) bool {
			return gone.OwnsUser && u.Name == gone.Name && u.Tenant == gone.Name
		})
		for i := range users {
			if users[i].Tenant == gone.Name {
				users[i].Tenant = DeletedTenant
			}
		}
		return t.withUsers(users), nil
	}
}
