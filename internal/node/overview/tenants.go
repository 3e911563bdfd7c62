package overview

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// newestTenants returns what the node with the newest map says of the tenants.
func newestTenants(answers []Answer) (tenants kv.TenantsStatus) {
	version := uint64(0)
	for i := range answers {
		if st := &answers[i].Status; st.MapVersion > version {
			version, tenants = st.MapVersion, st.Tenants
		}
	}
	return tenants
}

// find returns the place of a shard in Shards.
func (t *View) find(id kv.ShardID) (index int, found bool) {
	return slices.BinarySearchFunc(t.Shards, id, func(s Shard, id kv.ShardID) int {
		return cmp.Compare(s.ID, id)
	})
}

// TenantShards returns the end of Shards, which has the tenants.
func (t *View) TenantShards() []Shard {
	first, _ := t.find(kv.FirstTenant)
	return t.Shards[first:]
}

// IsOfTenant reports whether this is a tenant's own view, in which its shard is the only one.
func (t *View) IsOfTenant() bool {
	return t.Tenants == 0 && len(t.Shards) == 1 && t.Shards[0].ID.IsTenant()
}

// TenantsMissing counts the tenants that no node has reported.
func (t *View) TenantsMissing() int { return max(0, t.Tenants-len(t.TenantShards())) }

func (t *View) nameShards(shards []kv.ShardID) string {
	return placement.NameShards(shards, shardsNamedMax, func(id kv.ShardID) string {
		if i, found := t.find(id); found {
			return t.Shards[i].Tenant
		}
		return ""
	})
}

// diagnoseTenants reports the tenants that are lost or missing. A full one gets only a warning: the
// cluster works as it was set up.
func (t *View) diagnoseTenants(answers []Answer) {
	var full []kv.ShardID
	reported := map[string]bool{}
	for _, s := range t.TenantShards() {
		if reported[s.Tenant] = true; s.NoSpace {
			full = append(full, s.ID)
		}
	}
	if len(full) > 0 {
		t.Warnings = append(t.Warnings, fmt.Sprintf("puts are refused for %s: the quota is "+
			"reached. Raise it with miruvor tenant set, or delete keys and compact, or revoke "+
			"leases. Then run miruvor alarm disarm --tenant NAME.", t.nameShards(full)))
	}
	for i := range answers {
		t.Warnings = append(t.Warnings, answers[i].Status.Tenants.Failures...)
	}
	if lost := newestTenants(answers).Lost; len(lost) > 0 {
		t.report("the keys of %s are lost: run miruvor tenant restore, or miruvor tenant delete. "+
			"If a prefix was being claimed, first try miruvor tenant create with --adopt, then "+
			"with --prefix",
			placement.NameTenants(lost, shardsNamedMax))
	}
	missing := t.TenantsMissing()
	if missing == 0 {
		return
	}
	which := fmt.Sprintf("%d of %d tenants", missing, t.Tenants)
	unreached := slices.Clone(newestTenants(answers).Unreached)
	unreached = slices.DeleteFunc(unreached, func(name string) bool { return reported[name] })
	if len(unreached) == missing {
		which = placement.NameTenants(unreached, shardsNamedMax)
	}
	t.report("no node that answers has a replica of %s", which)
	t.adviseOnMajority()
	t.Serves = t.Serves && t.countNodes(StateUnreachable) > 0
}

// KeepTenantsInTrouble drops the shards of tenants, except for the first few that are not well.
// Afterwards the view is only good for display.
func (t *View) KeepTenantsInTrouble(most int) {
	if t.IsOfTenant() {
		return
	}
	wanted := t.CopiesWanted()
	t.Shards = slices.DeleteFunc(t.Shards, func(s Shard) bool {
		if !s.ID.IsTenant() || t.IsWell(&s, wanted) {
			return s.ID.IsTenant()
		}
		most--
		return most < 0
	})
}
