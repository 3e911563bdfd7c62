package placement

import (
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// TenantName returns the name of a shard's tenant, "" if the map has none.
func (m *Map) TenantName(shard kv.ShardID) string {
	if i, found := m.findTenant(shard); found {
		return m.Tenants[i].Tenant.Name
	}
	return ""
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

func (m *Map) nameShards(shards ...kv.ShardID) string {
	return NameShards(shards, shardsNamedMax, m.TenantName)
}
