package backup

import (
	"bytes"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// catalog is auth.Tables by name, with the quotas of the tenants. Its entries are immutable.
type catalog struct {
	Revision uint64                   `json:"revision"`
	Enabled  bool                     `json:"enabled"`
	Users    map[string]*auth.User    `json:"users,omitempty"`
	Roles    map[string]*auth.Role    `json:"roles,omitempty"`
	Tenants  map[string]*catalogEntry `json:"tenants,omitempty"`
}

type catalogEntry struct {
	auth.Tenant
	// QuotaBytes is 0 if it is not known.
	QuotaBytes int64 `json:"quota_bytes"`
}

func (e *catalogEntry) overlaps(o *catalogEntry) bool {
	nested := bytes.HasPrefix(o.Prefix, e.Prefix) || bytes.HasPrefix(e.Prefix, o.Prefix)
	return nested && !o.HasOwnKeys() && !e.HasOwnKeys()
}

// catalogChange has the entries that have changed after From and up to To, and nil for those that
// were removed. From is zero in a journal's first one, which has all entries.
type catalogChange struct {
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to"`
	catalog
}

func newCatalog(t *auth.Tables, shards []kv.TenantShard) catalog {
	c := catalog{}.with(catalog{Revision: t.Revision, Enabled: t.Enabled})
	for _, u := range t.Users {
		c.Users[u.Name] = &u
	}
	for _, r := range t.Roles {
		c.Roles[r.Name] = &r
	}
	quotas := map[kv.ShardID]int64{}
	for i := range shards {
		quotas[shards[i].ID] = shards[i].QuotaBytes
	}
	for _, e := range t.Tenants {
		c.Tenants[e.Name] = &catalogEntry{e, quotas[e.Shard]}
	}
	return c
}

// tables is the inverse of newCatalog. It returns nil if they are empty.
func (c catalog) tables() *auth.Tables {
	t := &auth.Tables{
		Revision: c.Revision, Enabled: c.Enabled, Users: byName(c.Users), Roles: byName(c.Roles),
	}
	for _, e := range byName(c.Tenants) {
		t.Tenants = append(t.Tenants, e.Tenant)
	}
	if t.IsEmpty() {
		return nil
	}
	return t
}

func byName[T any](entries map[string]*T) (list []T) {
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		list = append(list, *entries[name])
	}
	return list
}

// since returns the change that leads from old to c.
func (c catalog) since(old catalog) catalog {
	c.Users, c.Roles = diff(old.Users, c.Users), diff(old.Roles, c.Roles)
	c.Tenants = diff(old.Tenants, c.Tenants)
	return c
}

func diff[T any](old, now map[string]*T) map[string]*T {
	change := map[string]*T{}
	for name := range patch(old, now) {
		if !reflect.DeepEqual(old[name], now[name]) {
			change[name] = now[name]
		}
	}
	return change
}

// with returns a copy of c after a change.
func (c catalog) with(change catalog) catalog {
	change.Users, change.Roles = patch(c.Users, change.Users), patch(c.Roles, change.Roles)
	change.Tenants = patch(c.Tenants, change.Tenants)
	return change
}

func patch[T any](old, change map[string]*T) map[string]*T {
	now := make(map[string]*T, len(old))
	maps.Copy(now, old)
	maps.Copy(now, change)
	maps.DeleteFunc(now, func(_ string, entry *T) bool { return entry == nil })
	return now
}

// remove removes a tenant, and gives its users to another.
func (c *catalog) remove(tenant, usersTo string) {
	delete(c.Tenants, tenant)
	for name, u := range c.Users {
		if moved := *u; u.Tenant == tenant {
			moved.Tenant, c.Users[name] = usersTo, &moved
		}
	}
}

// beforeTenants returns a copy of c as it was before its tenants were made.
func (c catalog) beforeTenants() catalog {
	c = catalog{}.with(c)
	for name, e := range c.Tenants {
		if e.HasOwnKeys() {
			c.remove(name, auth.DeletedTenant)
		} else {
			c.remove(name, "")
		}
	}
	return c
}

// adopt adds a tenant of a later catalog, with its users and their roles. It removes the tenants
// that must have been gone by then.
func (c *catalog) adopt(e *catalogEntry, later catalog) {
	for name, old := range c.Tenants {
		if old.Identity() != e.Identity() && (name == e.Name || old.overlaps(e)) {
			c.remove(name, auth.DeletedTenant)
		}
	}
	c.Tenants[e.Name], c.Revision, c.Enabled = e, later.Revision, later.Enabled
	for name, u := range later.Users {
		if u.Tenant != e.Name {
			continue
		}
		c.Users[name] = u
		for _, role := range u.Roles {
			if r := later.Roles[role]; r != nil {
				c.Roles[role] = r
			}
		}
	}
}
