// Package fakehost adds tenants to a kvfake.Store, for tests of package auth and the APIs.
package fakehost

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/hosting"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/meter"
)

// Host implements auth.Host. Each keeper that uses it counts as a node. It has no fences.
type Host struct {
	*kvfake.Store
	hadAuth atomic.Bool
	noted   atomic.Value

	mu      sync.Mutex
	shards  *placement.Map
	stores  map[kv.ShardID]*kvfake.Store
	answers map[string][]func([]byte) []byte
}

var firstMap = &placement.Map{
	System: placement.Shard{Epoch: 1, Nodes: []kv.NodeID{1}, Replicas: 1},
	Shards: []placement.Shard{{ID: 1, Nodes: []kv.NodeID{1}}},
	Nodes:  []placement.Node{{ID: 1, Name: "n1", Peer: "n1:1"}},
}

// ShardMap implements hosting.Node.
func (h *Host) ShardMap() *placement.Map {
	h.mu.Lock()
	defer h.mu.Unlock()
	return cmp.Or(h.shards, firstMap)
}

// ChangeMap implements hosting.Node.
func (h *Host) ChangeMap(_ context.Context, c tenancy.Command) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	next, err := c(cmp.Or(h.shards, firstMap))
	if err == nil {
		h.shards = &next
	}
	return err
}

// Room implements hosting.Node.
func (*Host) Room(context.Context) (tenancy.Room, error) {
	answers := []kv.StatusAnswer{{Node: 1, Status: kv.Status{Node: 1, Ready: true}}}
	return tenancy.Room{Reports: placement.NewReports(answers)}, nil
}

// Fence implements hosting.Node.
func (*Host) Fence(context.Context, kv.ShardID, wire.Fence) error { return nil }

// Mode implements hosting.Node.
func (*Host) Mode() (wire.Mode, uint64) { return wire.ModePrimary, 0 }

// Tenant implements kv.TenantAdmin.
func (h *Host) Tenant(_ context.Context, id kv.ShardID) (kv.Tenant, error) {
	if h.ShardMap().Shard(id) == nil {
		return nil, kv.ErrTenantNotFound
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.stores == nil {
		h.stores = map[kv.ShardID]*kvfake.Store{kv.DefaultTenant: h.Store}
	}
	if h.stores[id] == nil {
		h.stores[id] = kvfake.New()
	}
	return tenant{h.stores[id]}, nil
}

// TenantShards implements kv.TenantAdmin.
func (h *Host) TenantShards(context.Context, bool) (list []kv.TenantShard, _ error) {
	for _, s := range h.ShardMap().Tenants {
		list = append(list, kv.TenantShard{
			ID: s.ID, Name: s.Tenant.Name, Nodes: s.Nodes, QuotaBytes: s.Tenant.QuotaBytes,
			State: kv.TenantState{Shard: kv.ShardStatus{Leader: 1, Revision: 1}, Sealed: true},
		})
	}
	return list, nil
}

// DescribeTenant implements auth.Host.
func (h *Host) DescribeTenant(ctx context.Context, id kv.ShardID) ([]kv.TenantShard, error) {
	all, err := h.TenantShards(ctx, true)
	return slices.DeleteFunc(all, func(s kv.TenantShard) bool { return s.ID != id }), err
}

// RefreshMap implements auth.Host.
func (*Host) RefreshMap(context.Context) error { return nil }

// Level implements auth.Host.
func (*Host) Level() wire.Level { return feature.Current }

// HadAuth implements auth.Host.
func (h *Host) HadAuth() bool { return h.hadAuth.Load() }

// TrustUsersFor implements auth.Host.
func (*Host) TrustUsersFor(time.Duration) {}

// NoteAuth implements auth.Host.
func (h *Host) NoteAuth(enabled bool) error {
	h.hadAuth.Store(enabled)
	return nil
}

// NoteUsers implements auth.Host.
func (h *Host) NoteUsers(r kv.Record) error {
	h.noted.Store(r)
	return nil
}

// NotedUsers implements auth.Host.
func (h *Host) NotedUsers() kv.Record {
	r, _ := h.noted.Load().(kv.Record)
	return r
}

// Answer implements meter.Cluster.
func (h *Host) Answer(topic string, f func([]byte) []byte) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.answers == nil {
		h.answers = map[string][]func([]byte) []byte{}
	}
	h.answers[topic] = append(h.answers[topic], f)
}

// AskAll implements meter.Cluster.
func (h *Host) AskAll(_ context.Context, topic string, query []byte) (all []meter.Answer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, f := range h.answers[topic] {
		all = append(all, meter.Answer{Node: kv.NodeID(i + 1), Data: f(query)})
	}
	return all
}

// AddDetached adds a shard that is in no catalog to any node, as a restore leaves one. It returns
// once the shard serves.
func AddDetached(
	ctx context.Context, n hosting.Node, name string, quotaBytes int64,
) (shard kv.ShardID, _ error) {
	room, err := n.Room(ctx)
	if err != nil {
		return 0, err
	}
	err = n.ChangeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		next, err := m.AddTenant(name, quotaBytes, room.Reports, room.Directories)
		shard = next.System.LastTenant
		return next, err
	})
	if err != nil {
		return 0, err
	}
	store, err := n.Tenant(ctx, shard)
	if err == nil {
		_, err = store.Alarms(ctx) // it needs a leader and a quorum
	}
	return shard, err
}
