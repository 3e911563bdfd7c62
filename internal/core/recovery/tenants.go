package recovery

import (
	"cmp"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// RevisionsUnknown is how far a tenant without a replica may have been ahead of the default tenant,
// with all that restores and earlier recoveries have skipped.
const RevisionsUnknown = 1 << 40

// addTenants adds the tenants of the newest map, and those that it has missed. The lost nodes may
// have assigned more IDs, so it skips some.
func (p *planner) addTenants(sources map[kv.ShardID]*source) {
	none := emptySource(sources[kv.SystemShard].equal)
	catalog := p.newestCatalog(sources[kv.SystemShard])
	p.Map.System.Catalog = catalog.System.Catalog
	p.Map.System.Format = max(p.Map.System.Format, catalog.System.Format)
	isUnknown := func(id kv.NodeID) bool { return p.Map.Node(id) == nil }
	for _, entry := range catalog.Tenants {
		entry.Nodes = slices.DeleteFunc(slices.Clone(entry.Nodes), isUnknown)
		p.addTenant(entry, cmp.Or(sources[entry.ID], none))
	}
	for _, id := range slices.Sorted(maps.Keys(sources)) {
		if id.IsTenant() && id > catalog.System.LastTenant {
			p.addTenant(placement.RecoveredTenant(id, p.old.System.Nodes), sources[id])
		}
	}
	if p.lastTenant != 0 {
		p.Map.System.LastTenant = p.lastTenant + idsSkipped
	}
}

// newestCatalog returns the map to take the tenants from. The shards keep their whole logs, so the
// catalog must too: the default tenant's may delete a prefix that only the last map gives away.
func (p *planner) newestCatalog(system *source) *placement.Map {
	newest := p.old
	for _, on := range system.equal {
		if m := p.logged[on.Node]; m != nil && m.System.Catalog > newest.Version() {
			newest = m
		}
	}
	return newest
}

func (p *planner) addTenant(entry placement.Shard, s *source) {
	shard := p.newGroup(s, entry.ID, kv.Range{})
	shard.RangeEpoch = entry.Epoch
	if s.state == Empty {
		shard.Revision = p.Revision + RevisionsUnknown
	} else if s.state != Complete {
		shard.Revision = s.Revision + RevisionsSkipped
	}
	entry.Nodes, entry.Tenant = p.place(&shard.Descriptor, entry.Nodes), entry.Tenant.Recovered()
	entry.Tenant.Lost = entry.Tenant.Lost || s.state == Empty
	entry.Tenant.Founders = nil // one that has no replica yet would create the old group
	p.Tenants, p.Map.Tenants = append(p.Tenants, shard), append(p.Map.Tenants, entry)
}
