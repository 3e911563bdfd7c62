package worker

import (
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// TenantMode is what a node knows of a tenant's mode. Leader is 0 unless the node has a replica
// that knows one.
type TenantMode struct {
	Tenant kv.ShardID
	Mode   wire.Mode
	Epoch  uint64
	Leader kv.NodeID
}

// tenantModes finds the changes for Effects.TenantModes.
type tenantModes struct {
	published map[kv.ShardID]TenantMode
	changed   []TenantMode
}

// update returns the changes since the last call. Only an active replica can have one.
func (t *tenantModes) update(active []*replica.Replica) (changed []TenantMode) {
	for _, r := range active {
		if !r.Shard().IsTenant() {
			continue
		}
		m := TenantMode{r.Shard(), r.Mode().Mode, r.Mode().Epoch, r.Leader()}
		if t.published == nil {
			t.published = map[kv.ShardID]TenantMode{}
		}
		if t.published[m.Tenant] != m {
			t.published[m.Tenant], t.changed = m, append(t.changed, m)
		}
	}
	changed, t.changed = t.changed, nil
	return changed
}

// remove records that a replica is gone.
func (t *tenantModes) remove(shard kv.ShardID) {
	if _, ok := t.published[shard]; ok {
		delete(t.published, shard)
		t.changed = append(t.changed, TenantMode{Tenant: shard})
	}
}
