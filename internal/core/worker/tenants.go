package worker

import (
	"fmt"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// tenants creates and deletes the replicas of tenants, and has what the worker needs once for each
// tenant (decision 50).
type tenants struct {
	cfg       *Config
	replicas  *Replicas
	lifecycle *lifecycle
	// calls routes the calls of each tenant, the default one included.
	calls map[kv.ShardID]*calls
	// planes has the control plane of each tenant's replica here.
	planes map[*replica.Replica]*control.Plane
	// opened means that the stored replicas are open, so new ones may be created.
	opened bool
	ticks  int
}

// callsOf returns the part that routes the calls of a tenant.
func (ts *tenants) callsOf(tenant kv.ShardID) *calls {
	cs := ts.calls[tenant]
	if cs == nil {
		cs = &calls{allCalls: ts.calls[kv.DefaultTenant].allCalls, tenant: tenant}
		ts.calls[tenant] = cs
	}
	return cs
}

// mapChanged creates the replicas of new tenants. They are opened like those of a split.
func (ts *tenants) mapChanged() {
	m := ts.replicas.rpc.Map()
	maps.DeleteFunc(ts.calls, func(id kv.ShardID, _ *calls) bool { return m.HasRemoved(id) })
	for i := range m.Tenants {
		s := &m.Tenants[i]
		place := slices.IndexFunc(s.Tenant.Founders, func(rep placement.Replica) bool {
			return rep.Node == ts.cfg.Node && rep.Incarnation == ts.cfg.Incarnation
		})
		if !ts.opened || place < 0 || !ts.cfg.Slot.has(s.ID) || ts.replicas.byShard[s.ID] != nil {
			continue
		}
		founded, err := replica.Found(ts.cfg.Engine, s.FirstDescriptor())
		if err != nil {
			panic(fmt.Sprintf("worker: shard %v: create a replica: %v", s.ID, err))
		}
		if out := ts.replicas.out; founded {
			out.Births = append(out.Births, replica.Birth{Shard: s.ID, First: place == 0})
		}
	}
}

// planeOf returns the control plane of a tenant's replica.
func (ts *tenants) planeOf(r *replica.Replica) *control.Plane {
	if p := ts.planes[r]; p != nil {
		return p
	}
	rs, cs := ts.replicas, ts.callsOf(r.Shard())
	cfg := controlConfig(cs, ts.cfg.Logger.With("shard", r.Shard()))
	cfg.Replica = func(kv.ShardID) *replica.Replica { return r }
	cfg.Allocated, cfg.RefusedAt = r.Revisions().Last, ts.cfg.UsersUnknownAt
	cfg.Wake = func() bool {
		rs.wake(r)
		return !rs.lacks(r)
	}
	ts.planes[r] = control.New(cfg)
	return ts.planes[r]
}

// active yields the control planes of the active replicas.
func (ts *tenants) active(yield func(*control.Plane) bool) {
	for _, r := range ts.replicas.schedule.active {
		if r.Shard().IsTenant() && !yield(ts.planeOf(r)) {
			return
		}
	}
}

// tick ticks all control planes, and deletes the replicas of removed tenants. It does so at the
// interval of heartbeats, since most may be idle.
func (ts *tenants) tick(now wire.Instant) {
	if ts.ticks++; ts.ticks%timing.HeartbeatTicks != 0 {
		return
	}
	rs := ts.replicas
	for _, shard := range rs.tenants() {
		r := rs.byShard[shard]
		if rs.rpc.Shard(shard) == nil && rs.rpc.Map().HasRemoved(shard) {
			ts.lifecycle.removeTenant(r)
		} else {
			ts.planeOf(r).Tick(now)
		}
	}
	if len(ts.planes) > len(rs.tenants()) {
		maps.DeleteFunc(ts.planes, func(r *replica.Replica, _ *control.Plane) bool {
			return rs.lacks(r)
		})
	}
}

// tenants returns the tenants with a replica here, ascending. Later changes don't affect the list.
func (rs *Replicas) tenants() []kv.ShardID {
	first, _ := slices.BinarySearch(rs.order, kv.FirstTenant)
	return rs.order[first:]
}

// TenantStates describes the replica of a tenant, or with kv.DefaultTenant those of all. It leaves
// out replicas that wait for a snapshot.
func (rs *Replicas) TenantStates(tenant kv.ShardID) (list []kv.TenantState) {
	shards := []kv.ShardID{tenant}
	if tenant == kv.DefaultTenant {
		shards = rs.tenants()
	}
	for _, shard := range shards {
		if r := rs.byShard[shard]; r != nil && !r.IsEmpty() {
			list = append(list, r.TenantState())
		}
	}
	return list
}
