package placement

import (
	"fmt"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// RecoveredName returns a name that means a detached shard, whichever other name it has.
func RecoveredName(id kv.ShardID) string { return fmt.Sprintf("recovered-%d", uint32(id)) }

// HasName reports whether a name is that of a tenant's shard, or its RecoveredName.
func (s *Shard) HasName(name string) bool {
	return name == s.Tenant.Name || name == RecoveredName(s.ID)
}

// RecoveredTenant returns the entry for a tenant whose own was lost with the newest maps.
func RecoveredTenant(id kv.ShardID, nodes []kv.NodeID) Shard {
	return Shard{ID: id, Epoch: 1, Nodes: nodes, Tenant: &Tenant{Settings: Settings{
		Name: RecoveredName(id), QuotaBytes: kv.TenantQuotaDefault,
	}}}
}

// AdoptTenants returns the next map, with the tenants that nodes have and m has never had. The
// system shard may have been recovered from a replica that missed them. A new tenant with one of
// their IDs would get their keys. If m is just old, the system shard refuses the result.
func (m *Map) AdoptTenants(r *Reports) (next Map, adopted []kv.ShardID) {
	holders := map[kv.ShardID][]kv.NodeID{}
	for _, n := range m.Nodes {
		st := r.answered[n.ID]
		for i := 0; st != nil && n.State != NodeGone && i < len(st.Shards); i++ {
			if id := st.Shards[i].ID; id.IsTenant() && id > m.System.LastTenant {
				holders[id] = append(holders[id], n.ID)
			}
		}
	}
	next, adopted = m.next(), slices.Sorted(maps.Keys(holders))
	for _, id := range adopted {
		next.Tenants = append(next.Tenants, RecoveredTenant(id, holders[id]))
		next.System.LastTenant = id
	}
	return next, adopted
}
