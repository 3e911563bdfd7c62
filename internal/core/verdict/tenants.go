package verdict

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// newestTenants returns what the node with the newest map says of the tenants.
func newestTenants(answers []kv.StatusAnswer) (tenants kv.TenantsStatus) {
	version := uint64(0)
	for i := range answers {
		if st := &answers[i].Status; st.MapVersion > version {
			version, tenants = st.MapVersion, st.Tenants
		}
	}
	return tenants
}

// find returns the place of a shard in Shards.
func (c *Summary) find(id kv.ShardID) (index int, found bool) {
	return slices.BinarySearchFunc(c.Shards, id, func(s Shard, id kv.ShardID) int {
		return cmp.Compare(s.ID, id)
	})
}

// TenantShards returns the end of Shards, which has the tenants.
func (c *Summary) TenantShards() []Shard {
	first, _ := c.find(kv.FirstTenant)
	return c.Shards[first:]
}

// IsOfTenant reports whether this is a tenant's own summary, in which its shard is the only one.
func (c *Summary) IsOfTenant() bool {
	return c.Tenants == 0 && len(c.Shards) == 1 && c.Shards[0].ID.IsTenant()
}

// TenantsMissing counts the tenants that no node has reported.
func (c *Summary) TenantsMissing() int { return max(0, c.Tenants-len(c.TenantShards())) }

func (c *Summary) nameShards(shards []kv.ShardID) string {
	return placement.NameShards(shards, shardsNamedMax, func(id kv.ShardID) string {
		if i, found := c.find(id); found {
			return c.Shards[i].Tenant
		}
		return ""
	})
}

// findTenants reports the tenants that are lost or missing. A full one gets only a warning: the
// cluster works as it was set up.
func (v *Verdict) findTenants(answers []kv.StatusAnswer) {
	var full []kv.ShardID
	reported := map[string]bool{}
	for _, s := range v.TenantShards() {
		if reported[s.Tenant] = true; s.NoSpace {
			full = append(full, s.ID)
		}
	}
	if len(full) > 0 {
		v.notice(TenantFull, 0, "puts are refused for %s: the quota is reached", v.nameShards(full))
		v.advise("Raise it with miruvor tenant set, or delete keys and compact, or revoke " +
			"leases. Then run miruvor alarm disarm --tenant NAME.")
	}
	for i := range answers {
		for _, failure := range answers[i].Status.Tenants.Failures { // which has its remedy
			v.notice(TenantJobFailed, 0, "%s", failure)
		}
	}
	if lost := newestTenants(answers).Lost; len(lost) > 0 {
		v.report(TenantLost, 0,
			"the keys of %s are lost: run miruvor tenant restore, or miruvor tenant delete. "+
				"If a prefix was being claimed, first try miruvor tenant create with --adopt, "+
				"then with --prefix",
			placement.NameTenants(lost, shardsNamedMax))
	}
	missing := v.TenantsMissing()
	if missing == 0 {
		return
	}
	which := fmt.Sprintf("%d of %d tenants", missing, v.Tenants)
	unreached := slices.Clone(newestTenants(answers).Unreached)
	unreached = slices.DeleteFunc(unreached, func(name string) bool { return reported[name] })
	if len(unreached) == missing {
		which = placement.NameTenants(unreached, shardsNamedMax)
	}
	v.report(ShardDown, 0, "no node that answers has a replica of %s", which)
	v.adviseOnMajority()
	v.Serves = v.Serves && v.countNodes(StateUnreachable) > 0
}
