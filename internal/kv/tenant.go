package kv

import (
	"context"
	"errors"
)

// A tenant is one shard with its own keys, revisions, leases, compaction and alarms (decision 50).
// The ID of that shard identifies it.
const (
	// DefaultTenant has the keys of all other shards.
	DefaultTenant = SystemShard
	// FirstTenant is the lowest ID of a tenant's shard.
	FirstTenant ShardID = 1_000_001
)

// The quota of a tenant counts its keys and values, old versions included.
const (
	TenantQuotaDefault = 2 << 30
	TenantQuotaMax     = 64 << 30
)

// ErrTenantNotFound is a tenant that the cluster does not have, or no longer.
var ErrTenantNotFound = errors.New("tenant not found")

// ErrTenantLost is a tenant of which a recovery found no replica. To its clients, an empty store
// would mean that all keys were deleted.
var ErrTenantLost = errors.New("the tenant's keys were lost with all its replicas; " +
	"miruvor tenant restore brings them back from a backup")

// IsTenant reports whether s is the shard of a tenant other than the default one.
func (s ShardID) IsTenant() bool { return s >= FirstTenant }

// Tenant returns the tenant to which a shard belongs.
func (s ShardID) Tenant() ShardID {
	if s.IsTenant() {
		return s
	}
	return DefaultTenant
}

// IsSystem reports whether s has the leases, alarms, records and compaction floor of its tenant.
func (s ShardID) IsSystem() bool { return s == s.Tenant() }

// Tenant is one tenant, as a node serves it. Status has its revision, size and alarms, and of the
// cluster only the nodes. Defragment waits until the size reflects the last compaction. Once the
// tenant is removed, calls return ErrTenantNotFound, and watch streams end.
type Tenant interface {
	Store
	Maintainer
	RecordStore
}

// TenantShard describes the shard of a tenant.
type TenantShard struct {
	ID ShardID
	// Name need not be unique: a restore fills a second shard.
	Name       string
	QuotaBytes int64
	// Nodes should have a replica.
	Nodes []NodeID
	// Lost tenants return ErrTenantLost.
	Lost bool
	// State is zero if no replica has answered.
	State TenantState
}

// TenantState is a tenant as one of its replicas sees it.
type TenantState struct {
	Shard     ShardStatus `json:"shard"`
	Compacted Revision    `json:"compacted,omitempty"`
	Keys      int64       `json:"keys,omitempty"`
	// Bytes counts against the quota. It is inexact while Measuring.
	Bytes     int64   `json:"bytes,omitempty"`
	Measuring bool    `json:"measuring,omitempty"`
	Alarms    []Alarm `json:"alarms,omitempty"`
}

// TenantsStatus sums up the tenants in a node's shard map.
type TenantsStatus struct {
	Count int `json:"count"`
	// Unreached names those of which the node reaches no replica.
	Unreached []string `json:"unreached,omitempty"`
	// Lost names those that return ErrTenantLost.
	Lost []string `json:"lost,omitempty"`
}

// TenantAdmin manages the shards of tenants. Package auth decides who reaches them. Methods with an
// ID return ErrTenantNotFound.
type TenantAdmin interface {
	// AddTenant creates an empty tenant, and returns once it serves. A quota of 0 is the default.
	// After an error that is no refusal, the shard may exist.
	AddTenant(ctx context.Context, name string, quotaBytes int64) (ShardID, error)
	SetTenantQuota(ctx context.Context, id ShardID, quotaBytes int64) error
	// RemoveTenant deletes a tenant with all its data.
	RemoveTenant(ctx context.Context, id ShardID) error
	// TenantShards lists all tenants by their IDs. For their states it asks all nodes.
	TenantShards(ctx context.Context, withStates bool) ([]TenantShard, error)
	// Tenant returns a tenant other than the default one. It blocks only if this node has not heard
	// of it yet. It returns ErrTenantLost.
	Tenant(ctx context.Context, id ShardID) (Tenant, error)
}
