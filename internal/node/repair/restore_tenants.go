package repair

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/kv"
)

// restoredTenant is a section of the backup. The zero backup.Tenant is the default tenant.
type restoredTenant struct {
	backup.Tenant
	// routes locates its keys.
	routes *placement.Map
	leases map[kv.LeaseID]*restoredLease
	bytes  int64
	// lost means that the backup has omitted it.
	lost bool
}

func (r *restorer) newTenant(t backup.Tenant) *restoredTenant {
	return &restoredTenant{
		Tenant: t, routes: r.to.Shards.Of(t.Shard), leases: map[kv.LeaseID]*restoredLease{},
	}
}

// scanTenant returns the sink for the first reading of a tenant.
func (r *restorer) scanTenant(section backup.Tenant) backup.Sink {
	t := r.newTenant(section)
	r.tenants = append(r.tenants, t)
	return backup.Sink{
		Key: t.noteKey, Lease: t.noteLease,
		Void: func() { r.tenants = r.tenants[:len(r.tenants)-1] },
	}
}

// addOmittedTenants adds as lost the tenants that the backup lists, but has no keys of. Otherwise
// their prefixes would pass to the default tenant, and seem empty. now is the backup's revision.
func (r *restorer) addOmittedTenants(now kv.Revision) {
	byShard := func(t *restoredTenant, id kv.ShardID) int { return cmp.Compare(t.Shard, id) }
	for _, listed := range r.users.Tenants {
		if i, found := slices.BinarySearchFunc(r.tenants, listed.Shard, byShard); !found {
			t := r.newTenant(backup.Tenant{
				Name: listed.Name, Shard: listed.Shard, Revision: now + recovery.RevisionsUnknown,
				QuotaBytes: kv.TenantQuotaDefault, Section: -1,
			})
			t.lost = true
			r.tenants = slices.Insert(r.tenants, i, t)
		}
	}
}

// forgetLaterClaims removes the revisions of claims that are above now, the backup's. The new
// cluster gives those to other writes.
func (r *restorer) forgetLaterClaims(now kv.Revision) {
	for i := range r.users.Tenants {
		if t := &r.users.Tenants[i]; t.Claimed > now {
			t.Claimed = placement.ClaimedUnknown
		}
	}
}

// emptyTenantBytes is what a tenant weighs beside its keys and values, so that small ones spread.
const emptyTenantBytes = 1 << 20

// placeTenants adds the tenants to the map, each on the nodes that have the least so far. All nodes
// get the same result.
func (r *restorer) placeTenants() error {
	m, nodes, load := &r.to.Shards, slices.Sorted(slices.Values(r.to.Nodes)), map[kv.NodeID]int64{}
	for i, t := range r.tenants {
		if t.Revision+r.from.Bump > FirstRevisionMax {
			return kv.Invalid("bump-revision: %d leaves the tenant %q too few revisions",
				int64(r.from.Bump), t.Name)
		}
		slices.SortStableFunc(nodes, func(a, b kv.NodeID) int {
			return cmp.Compare(load[a], load[b])
		})
		chosen := nodes[:len(m.Shards[0].Nodes)]
		for _, node := range chosen {
			load[node] += t.bytes + emptyTenantBytes
		}
		leader := i % len(chosen)
		m.Tenants = append(m.Tenants, placement.Shard{
			ID: t.Shard, Epoch: 1, Nodes: slices.Concat(chosen[leader:], chosen[:leader]),
			Tenant: &placement.Tenant{
				Settings: placement.Settings{Name: t.Name, QuotaBytes: t.QuotaBytes}, Lost: t.lost,
			},
		})
		// The first version is the one that nodes derive from their settings.
		m.System.Epoch, m.System.LastTenant = 2, t.Shard
		r.holds[t.Shard] = slices.Contains(chosen, r.to.Node)
	}
	return m.Validate()
}

// section returns the tenant that is restored from a section, or nil.
func (r *restorer) section(number int) *restoredTenant {
	if r.main.Section == number {
		return r.main
	}
	for _, t := range r.tenants {
		if t.Section == number {
			return t
		}
	}
	return nil
}
