package kv

import (
	"context"
	"errors"
)

// A tenant is one shard with its own keys, revisions, leases, compaction and alarms (decision 50).
// Requests name it by the ID of that shard.
const (
	// DefaultTenant has the keys of all other shards.
	DefaultTenant = SystemShard
	// FirstTenant is the lowest ID of a tenant's shard.
	FirstTenant ShardID = 1_000_001
)

// TenantID identifies a tenant, whichever shard it has. It is the ID of its first shard, and 0 for
// the default tenant.
type TenantID uint32

// The quota of a tenant counts its keys and values, old versions included.
const (
	TenantQuotaDefault = 2 << 30
	TenantQuotaMax     = 64 << 30
)

// ImportMarks and a prefix make the key that exists while an import of that prefix is unfinished.
// None of its keys may pass to a tenant meanwhile.
const ImportMarks = "\x00miruvor/import/"

// ErrTenantNotFound is a tenant that the cluster does not have, or no longer.
var ErrTenantNotFound = errors.New("tenant not found")

// ErrTenantExists refuses a second tenant of the same name.
var ErrTenantExists = errors.New("the tenant exists already")

// ErrRerouted refuses a request whose tenant has to be chosen again. It has had no effect.
var ErrRerouted = errors.New("the keys are passing to another shard")

// ErrTenantLost is a tenant of which a recovery found no replica, or no end of its claim. To its
// clients, an empty store would mean that all keys were deleted.
var ErrTenantLost = errors.New("the tenant's keys were lost in a recovery; miruvor tenant " +
	"restore brings them back from a backup. If it was being claimed or restored, first try " +
	"miruvor tenant create with --adopt, then with --prefix")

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
	// Filling means that a job writes the shard, and no client reaches it yet.
	Filling bool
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
	// Sealed means that the replica has a fence, as it gets when its job has filled it.
	Sealed bool `json:"sealed,omitempty"`
	// Inherited counts the last Alarms, which are those of its full nodes.
	Inherited int `json:",omitempty"`
}

// TenantsStatus sums up the tenants in a node's shard map.
type TenantsStatus struct {
	Count int `json:"count"`
	// Unreached names those of which the node reaches no replica.
	Unreached []string `json:"unreached,omitempty"`
	// Lost names those that return ErrTenantLost.
	Lost []string `json:"lost,omitempty"`
	// Failures describe automatic changes that have failed. Only the system shard's leader has any.
	Failures []string `json:"failures,omitempty"`
}

// TenantAdmin has the shards of tenants. Package auth decides who reaches them.
type TenantAdmin interface {
	// TenantShards lists all tenants by their IDs. For their states it asks all nodes.
	TenantShards(ctx context.Context, withStates bool) ([]TenantShard, error)
	// Tenant returns a tenant, which may be the default one. It blocks only if this node has not
	// heard of it yet. It returns ErrTenantNotFound and ErrTenantLost.
	Tenant(ctx context.Context, id ShardID) (Tenant, error)
}
