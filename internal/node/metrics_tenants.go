package node

import (
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/worker"
)

// Tenants have these metrics in place of those of shards, which are far more. All but
// tenantLeading come from the leader alone.
var (
	tenantCount    = declare("tenants", "Tenants of the cluster.")
	tenantLeading  = declareForTenants("leading", "1 if this replica leads the tenant, else 0.")
	tenantBytes    = declareForTenants("bytes", "Bytes of keys and values, with old versions.")
	tenantQuota    = declareForTenants("quota_bytes", "Size at which the tenant refuses puts.")
	tenantNoSpace  = declareForTenants("no_space", "1 while it has the alarm NOSPACE, else 0.")
	tenantKeys     = declareForTenants("keys", "Keys that exist.")
	tenantLeases   = declareForTenants("leases", "Leases that exist.")
	tenantRevision = declareForTenants("revision", "The tenant's revision.")
	tenantLag      = declareForTenants("lag_entries", "Log entries that its slowest voter lacks.")
)

// declareForTenants declares a metric by tenant and shard: during a restore a tenant has two.
func declareForTenants(name, help string) metric {
	return declare("tenant_"+name, help, "tenant", "shard")
}

func (s sink) tenants(m *placement.Map, loads []worker.TenantLoad) {
	for i := range loads {
		l := &loads[i]
		entry, leads := m.Shard(l.Shard.ID), l.Shard.Replicas != nil
		if entry == nil {
			continue
		}
		labels := []string{entry.Tenant.Name, entry.ID.String()}
		if s.put(tenantLeading, number(leads), labels...); !leads {
			continue
		}
		s.put(tenantBytes, float64(l.Bytes), labels...)
		s.put(tenantQuota, float64(entry.Tenant.QuotaBytes), labels...)
		s.put(tenantNoSpace, number(l.Shard.NoSpace), labels...)
		s.put(tenantKeys, float64(l.Keys), labels...)
		s.put(tenantLeases, float64(l.Leases.Held), labels...)
		s.put(tenantRevision, float64(l.Shard.Revision), labels...)
		lag := uint64(0)
		for _, r := range l.Shard.Replicas {
			if !r.Learner {
				lag = max(lag, r.Lag)
			}
		}
		s.put(tenantLag, float64(lag), labels...)
	}
}
