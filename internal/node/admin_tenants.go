package node

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

var _ kv.TenantAdmin = (*Node)(nil)

// tenants has the tenants of the node's shard map. It is never changed, only replaced.
type tenants = atomic.Pointer[map[kv.ShardID]*Tenant]

// updateTenants follows a new shard map.
func (n *Node) updateTenants(m *placement.Map) {
	old, all := map[kv.ShardID]*Tenant{}, make(map[kv.ShardID]*Tenant, len(m.Tenants))
	if known := n.tenants.Load(); known != nil {
		old = *known
	}
	for i := range m.Tenants {
		id := m.Tenants[i].ID
		if all[id] = old[id]; all[id] == nil || all[id].lost != m.Tenants[i].Tenant.Lost {
			all[id] = &Tenant{
				node: n, store: n.store.of(id), mode: n.tenantModes.of(id),
				lost: m.Tenants[i].Tenant.Lost,
			}
		}
	}
	n.tenants.Store(&all)
}

// Tenant implements kv.TenantAdmin. The result is the node itself, or a *Tenant.
func (n *Node) Tenant(ctx context.Context, id kv.ShardID) (kv.Tenant, error) {
	if id == kv.DefaultTenant {
		return n, nil
	}
	for refreshed := false; ; refreshed = true {
		if t := (*n.tenants.Load())[id]; t != nil {
			if t.lost {
				return nil, kv.ErrTenantLost
			}
			return t, nil
		}
		if refreshed || n.shards.Map().HasRemoved(id) {
			return nil, kv.ErrTenantNotFound
		}
		if err := n.RefreshMap(ctx); err != nil {
			return nil, err
		}
	}
}

// TenantRevision returns the highest revision of a tenant that this node has answered with.
func (n *Node) TenantRevision(id kv.ShardID) kv.Revision {
	if t := (*n.tenants.Load())[id]; t != nil {
		return t.answered.Get()
	}
	return 0
}

// ShardMap implements hosting.Node.
func (n *Node) ShardMap() *placement.Map { return n.shards.Map() }

// ChangeMap implements hosting.Node.
func (n *Node) ChangeMap(ctx context.Context, c tenancy.Command) error {
	return n.changeMap(ctx, c)
}

// Room implements hosting.Node.
func (n *Node) Room(ctx context.Context) (tenancy.Room, error) {
	reports, err := n.reports(ctx)
	return tenancy.Room{
		Reports: reports, Directories: n.directories(), ClaimBytesMax: n.cfg.hooks.claimBytesMax,
	}, err
}

// Fence implements hosting.Node.
func (n *Node) Fence(ctx context.Context, shard kv.ShardID, f wire.Fence) error {
	_, err := n.doAt(ctx, shard, worker.Request{Fence: &f, FenceShard: shard})
	return err
}

// directories returns the incarnations of the replicas on this node, and on those that it has met.
func (n *Node) directories() map[kv.NodeID]kv.Incarnation {
	all := map[kv.NodeID]kv.Incarnation{n.self.ID: n.membership.identity().ReplicaIncarnation()}
	for id, peer := range n.membership.state().peers {
		if peer.Role != wire.RoleUndecided {
			all[id] = peer.ReplicaIncarnation()
		}
	}
	return all
}

// TenantShards implements kv.TenantAdmin.
func (n *Node) TenantShards(ctx context.Context, withStates bool) ([]kv.TenantShard, error) {
	return n.tenantShards(ctx, kv.DefaultTenant, withStates)
}

// DescribeTenant implements auth.Host.
func (n *Node) DescribeTenant(ctx context.Context, id kv.ShardID) ([]kv.TenantShard, error) {
	return n.tenantShards(ctx, id, true)
}

// tenantShards lists one tenant, or with kv.DefaultTenant all. A state is that of the replica that
// has applied most.
func (n *Node) tenantShards(
	ctx context.Context, only kv.ShardID, withStates bool,
) (list []kv.TenantShard, _ error) {
	if err := n.RefreshMap(ctx); err != nil {
		return nil, err
	}
	m, newest := n.shards.Map(), map[kv.ShardID]kv.TenantState{}
	if withStates && len(m.Tenants) > 0 {
		for _, a := range n.AskAll(ctx, tenantsTopic, binary.AppendUvarint(nil, uint64(only))) {
			var states []kv.TenantState
			_ = json.Unmarshal(a.Data, &states) // a node that is down has none
			for _, s := range states {
				if s.Shard.Applied > newest[s.Shard.ID].Shard.Applied {
					newest[s.Shard.ID] = s
				}
			}
		}
	}
	for _, s := range m.Tenants {
		if only == kv.DefaultTenant || s.ID == only {
			list = append(list, kv.TenantShard{
				ID: s.ID, Name: s.Tenant.Name, QuotaBytes: s.Tenant.QuotaBytes, Nodes: s.Nodes,
				Lost: s.Tenant.Lost, Filling: s.Tenant.State.IsNew(), State: newest[s.ID],
			})
		}
	}
	return list, nil
}

const tenantsTopic = "tenants"

// answerTenants answers tenantsTopic. The query is the argument of worker.Replicas.TenantStates.
func (n *Node) answerTenants(query []byte) []byte {
	id, _ := binary.Uvarint(query)
	answer, _ := json.Marshal(n.TenantStates(kv.ShardID(id))) // it has no type that can fail
	return answer
}

// TenantStates returns worker.Replicas.TenantStates of the workers that answer in time.
func (n *Node) TenantStates(tenant kv.ShardID) (states []kv.TenantState) {
	ctx, cancel := context.WithTimeout(n.stopping, n.cfg.Timers.Beyond(statusTimeout/2))
	defer cancel()
	for _, t := range n.threads.get() {
		t.call(ctx, func(_ wire.Instant, w *worker.Worker) {
			states = append(states, w.Replicas().TenantStates(tenant)...)
		})
	}
	for i := range states {
		s := &states[i]
		all := addAlarms(s.Alarms, n.spaceAlarmsOf(s.Shard.ID))
		s.Alarms, s.Inherited = all, len(all)-len(s.Alarms)
	}
	return states
}
