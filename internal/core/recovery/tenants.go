package recovery

import (
	"fmt"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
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
	p.Map.System.Catalog, p.Map.System.Retired = catalog.System.Catalog, catalog.System.Retired
	p.Map.System.Format = max(p.Map.System.Format, catalog.System.Format)
	isUnknown := func(id kv.NodeID) bool { return p.Map.Node(id) == nil }
	for _, entry := range catalog.Tenants {
		entry.Nodes = slices.DeleteFunc(slices.Clone(entry.Nodes), isUnknown)
		s := sources[entry.ID]
		if s == nil || IsUnfilled(entry.Tenant, s.Replayed) {
			s = none
		}
		p.addTenant(entry, s)
	}
	var fence uint64
	for _, id := range slices.Sorted(maps.Keys(sources)) {
		if fence = max(fence, sources[id].Fence); id.IsTenant() && id > catalog.System.LastTenant {
			p.addTenant(placement.RecoveredTenant(id, p.old.System.Nodes), sources[id])
		}
	}
	p.Warnings = Warnings(catalog, fence)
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
	switch {
	case s.state == Empty:
		shard.Revision = p.Revision
		if p.Revision != p.floor { // only the time's revision is above those of all tenants
			shard.Revision += RevisionsUnknown
		}
	case !shard.Follows: // a complete tenant too, whose replicas may be older copies
		shard.Revision = Skip(s.Revision, p.floor)
		entry.Gap = placement.Gap{After: s.Revision, Until: shard.Revision}
	}
	entry.Nodes, entry.Tenant = p.place(&shard.Descriptor, entry.Nodes), entry.Tenant.Recovered()
	if s.state == Empty {
		entry.Tenant.Lost, entry.Tenant.Sealed = true, false
	}
	entry.Tenant.Founders = nil // one that has no replica yet would create the old group
	p.Tenants, p.Map.Tenants = append(p.Tenants, shard), append(p.Map.Tenants, entry)
}

// IsUnfilled reports whether a replica is from before its tenant first served. It would show an
// empty store, or a part of a copy.
func IsUnfilled(e *placement.Tenant, r *replica.Replayed) bool {
	isNewborn := e.Founders != nil && r.Last.Index == 1 && r.Revision == kv.FirstRevision
	return isNewborn || e.Sealed && r.Fence == 0
}

// Warnings describes the changes of tenants that lost maps may have finished. m is the newest map
// that is left, and fence the highest of any replica.
func Warnings(m *placement.Map, fence uint64) (all []string) {
	for _, s := range m.Tenants {
		switch e := s.Tenant; {
		case !e.State.IsNew():
		case e.Recovered().Lost:
			all = append(all, fmt.Sprintf("The prefix %q was becoming a tenant, and serves "+
				"nothing. Run miruvor tenant create %s --adopt. If that refuses, --prefix in "+
				"place of --adopt takes the keys that default has left.", e.Prefix, e.Name))
		default:
			all = append(all, fmt.Sprintf("Tenant %s was being created or restored. That is "+
				"undone, with all writes since. Its new shard is kept as %s, for miruvor tenant "+
				"create --adopt or miruvor tenant delete.", e.Name, placement.RecoveredName(s.ID)))
		}
	}
	if fence > m.Version() {
		all = append(all, "The last changes of tenants are lost. A prefix that had become a "+
			"tenant may be empty or old in default, and a restore may be undone. Look for their "+
			"keys in the detached shards of miruvor tenant list, or in a backup.")
	}
	return all
}
