package node

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// tenantModes has what the node has heard of its tenants' modes. A replica may report before the
// node's map has its tenant.
type tenantModes struct {
	mu      sync.Mutex
	byID    map[kv.ShardID]*tenantMode
	changed chan struct{}
}

type tenantMode struct {
	last   atomic.Pointer[wire.ModeState]
	leader atomic.Uint64
}

func newTenantModes() *tenantModes {
	return &tenantModes{byID: map[kv.ShardID]*tenantMode{}, changed: make(chan struct{}, 1)}
}

func (all *tenantModes) of(id kv.ShardID) *tenantMode {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byID[id] == nil {
		all.byID[id] = new(tenantMode)
		all.byID[id].last.Store(new(wire.ModeState))
	}
	return all.byID[id]
}

func (all *tenantModes) mapChanged(m *placement.Map) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.byID, func(id kv.ShardID, _ *tenantMode) bool { return m.HasRemoved(id) })
	all.signal()
}

func (all *tenantModes) signal() {
	select {
	case all.changed <- struct{}{}:
	default:
	}
}

// Tenants returns the tenants of the node's map, which must not be modified. changed gets an
// element when these or their modes may have changed. It is for one receiver.
func (n *Node) Tenants() (all map[kv.ShardID]*Tenant, changed <-chan struct{}) {
	return *n.tenants.Load(), n.tenantModes.changed
}

// hearReplicas takes what a worker reports of its replicas.
func (n *Node) hearReplicas(modes []worker.TenantMode) {
	for _, m := range modes {
		n.hearMode(m.Tenant, m.Mode, m.Epoch)
		n.tenantModes.of(m.Tenant).leader.Store(uint64(m.Leader))
	}
}

// hearMode stores a tenant's mode, unless a later one is known. Its revisions may have gone back.
func (n *Node) hearMode(id kv.ShardID, mode wire.Mode, epoch uint64) {
	last := &n.tenantModes.of(id).last
	for before := last.Load(); before.Epoch < epoch; before = last.Load() {
		last.CompareAndSwap(before, &wire.ModeState{Mode: mode, Epoch: epoch})
		if t := (*n.tenants.Load())[id]; t != nil {
			t.forgetAnswers()
		}
		n.tenantModes.signal()
	}
}

// Shard returns the ID of the tenant's shard.
func (t *Tenant) Shard() kv.ShardID { return t.tenant }

// Name returns the name of the tenant, or "" once it is removed.
func (t *Tenant) Name() string {
	if s := t.shards.Map().Shard(t.tenant); s != nil {
		return s.Tenant.Name
	}
	return ""
}

// Leader returns the leader that the tenant's replica here knows, 0 without either.
func (t *Tenant) Leader() kv.NodeID { return kv.NodeID(t.mode.leader.Load()) }

// Mode returns the latest mode that the replica here has applied, or Follow has returned.
func (t *Tenant) Mode() (wire.Mode, uint64) {
	m := t.mode.last.Load()
	return m.Mode, m.Epoch
}

// Follow reads or sets the tenant's mode, or replays changes of its source.
func (t *Tenant) Follow(ctx context.Context, req wire.Follow) (wire.Followed, error) {
	resp, err := t.store.Follow(ctx, req)
	if _, epoch := t.Mode(); resp.Epoch > epoch {
		t.node.hearMode(t.tenant, resp.Mode, resp.Epoch)
	}
	return resp, err
}
