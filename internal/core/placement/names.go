package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// TenantName returns the name by which commands reach a shard, or "" if it is no tenant's. That of
// a detached shard is its RecoveredName, if a tenant has the other.
func (m *Map) TenantName(id kv.ShardID) string {
	i, found := m.findTenant(id)
	if !found {
		return ""
	}
	e := m.Tenants[i].Tenant
	hasName := func(s Shard) bool { return s.Tenant.Name == e.Name && s.Tenant.State.IsCurrent() }
	if e.State == Detached && m.System.Catalog != 0 && slices.ContainsFunc(m.Tenants, hasName) {
		return RecoveredName(id)
	}
	return e.Name
}

// NameShards is kv.NameShards, except that it calls shards by their tenants if these have a name.
func NameShards(shards []kv.ShardID, most int, tenantName func(kv.ShardID) string) string {
	var plain []kv.ShardID
	var tenants []string
	for _, id := range shards {
		if name := tenantName(id); name != "" {
			tenants = append(tenants, name)
		} else {
			plain = append(plain, id)
		}
	}
	switch {
	case len(tenants) == 0:
		return kv.NameShards(plain, most)
	case len(plain) == 0:
		return NameTenants(tenants, most)
	}
	return kv.NameShards(plain, most) + " and " + NameTenants(tenants, most)
}

// NameTenants names the first few of some tenants: "tenants a, b and 3 more".
func NameTenants(names []string, most int) string {
	switch {
	case len(names) > most:
		return fmt.Sprintf("tenants %s and %d more", strings.Join(names[:most], ", "),
			len(names)-most)
	case len(names) == 1:
		return "tenant " + names[0]
	}
	return "tenants " + strings.Join(names, ", ")
}

// shardsNamedMax is the maximum number of shards that an error names.
const shardsNamedMax = 6

// NameShards names the first few of some shards for an error.
func (m *Map) NameShards(shards ...kv.ShardID) string {
	return NameShards(shards, shardsNamedMax, m.TenantName)
}
