// Package fakehost adds tenants to a kvfake.Store, for tests of package auth and the APIs.
package fakehost

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/meter"
)

// Host implements auth.Host. Each keeper that uses it counts as a node.
type Host struct {
	*kvfake.Store
	hadAuth atomic.Bool

	mu     sync.Mutex
	shards []kv.TenantShard
	// stores also has those of removed tenants.
	stores  []*kvfake.Store
	answers map[string][]func([]byte) []byte
}

// AddTenant implements kv.TenantAdmin.
func (h *Host) AddTenant(_ context.Context, name string, quotaBytes int64) (kv.ShardID, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := kv.TenantShard{
		ID: kv.FirstTenant + kv.ShardID(len(h.stores)), Name: name, Nodes: []kv.NodeID{1},
		QuotaBytes: cmp.Or(quotaBytes, kv.TenantQuotaDefault),
		State:      kv.TenantState{Shard: kv.ShardStatus{Leader: 1, Revision: 1}},
	}
	h.shards, h.stores = append(h.shards, s), append(h.stores, kvfake.New())
	return s.ID, nil
}

// with calls f with the index of a shard.
func (h *Host) with(id kv.ShardID, f func(i int)) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.IndexFunc(h.shards, func(s kv.TenantShard) bool { return s.ID == id })
	if i < 0 {
		return kv.ErrTenantNotFound
	}
	f(i)
	return nil
}

// SetTenantQuota implements kv.TenantAdmin.
func (h *Host) SetTenantQuota(_ context.Context, id kv.ShardID, quotaBytes int64) error {
	return h.with(id, func(i int) { h.shards[i].QuotaBytes = quotaBytes })
}

// RemoveTenant implements kv.TenantAdmin.
func (h *Host) RemoveTenant(_ context.Context, id kv.ShardID) error {
	return h.with(id, func(i int) { h.shards = slices.Delete(h.shards, i, i+1) })
}

// Tenant implements kv.TenantAdmin.
func (h *Host) Tenant(_ context.Context, id kv.ShardID) (t kv.Tenant, err error) {
	err = h.with(id, func(int) { t = h.stores[id-kv.FirstTenant] })
	return t, err
}

// TenantShards implements kv.TenantAdmin.
func (h *Host) TenantShards(context.Context, bool) ([]kv.TenantShard, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.shards), nil
}

// DescribeTenant implements auth.Host.
func (h *Host) DescribeTenant(ctx context.Context, id kv.ShardID) ([]kv.TenantShard, error) {
	all, err := h.TenantShards(ctx, true)
	return slices.DeleteFunc(all, func(s kv.TenantShard) bool { return s.ID != id }), err
}

// RefreshMap implements auth.Host.
func (*Host) RefreshMap(context.Context) error { return nil }

// Support implements auth.Host.
func (*Host) Support() feature.Support { return feature.All(feature.Current) }

// Use implements auth.Host.
func (*Host) Use(context.Context, feature.Feature) error { return nil }

// HadAuth implements auth.Host.
func (h *Host) HadAuth() bool { return h.hadAuth.Load() }

// NoteAuth implements auth.Host.
func (h *Host) NoteAuth(enabled bool) error {
	h.hadAuth.Store(enabled)
	return nil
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
	for _, f := range h.answers[topic] {
		all = append(all, meter.Answer{Data: f(query)})
	}
	return all
}
