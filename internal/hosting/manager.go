// Package hosting runs the jobs that create, restore, claim and release tenants.
//
// Package tenancy decides; this one does the I/O. It checks no permissions. Each job that moves
// keys takes the same steps, and only its source differs:
//
//	Begin ─> fill a new shard ─> Switch ─> fence the old shards ─> copy the rest ─> Commit
//
// A job runs on the node that was asked. The leader of the system shard abandons those that no node
// runs any more, and does what tenancy.Step says. The code blocks only in calls of Node and
// sched.Runtime, so the simulator runs it.
//
// Source: decision 54 (docs/decisions).
package hosting

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/sched"
)

// Node is the local node. Its methods time out by themselves.
type Node interface {
	meter.Cluster
	Standing() kv.Standing
	Mode() (wire.Mode, uint64)
	// Tenant is that of kv.TenantAdmin.
	Tenant(ctx context.Context, id kv.ShardID) (kv.Tenant, error)
	// DescribeTenant lists a tenant's shard with its state, unless the map lacks it.
	DescribeTenant(ctx context.Context, id kv.ShardID) ([]kv.TenantShard, error)
	// ShardMap returns the node's map, and RefreshMap makes that as new as the cluster's.
	ShardMap() *placement.Map
	RefreshMap(ctx context.Context) error
	// ChangeMap runs a command on the cluster's map, again after a conflict.
	ChangeMap(ctx context.Context, c tenancy.Command) error
	Room(ctx context.Context) (tenancy.Room, error)
	Fence(ctx context.Context, shard kv.ShardID, f wire.Fence) error
}

// Users is the record of users.
type Users interface {
	// Demand returns what they ask for: by the node's copy, or by a read that begins now.
	Demand(ctx context.Context, newest bool) (*tenancy.Demand, error)
	// Publish writes the record anew, without the tenants that the map has imported. When it
	// returns, all nodes that serve have a map as new as the one at the call.
	Publish(ctx context.Context) error
}

// Config has the parts of a Manager.
type Config struct {
	Node    Node
	Users   Users
	Runtime sched.Runtime
	Log     *slog.Logger
	// Temp is the directory for temporary files.
	Temp string
}

// Manager runs the jobs of one node. Its methods are safe for concurrent use.
type Manager struct {
	cfg Config
	// running has a tenancy.Job for each that runs here.
	running  sync.Map
	failures atomic.Pointer[[]string]
	metrics
}

// New returns a Manager. The caller then calls Run.
func New(cfg Config) *Manager {
	m := &Manager{cfg: cfg, metrics: newMetrics()}
	cfg.Node.Answer(jobsTopic, m.answerJobs)
	return m
}

const (
	// persistTries outlasts a change of leader.
	persistTries = 4
	retryPause   = 50 * time.Millisecond
)

// persist repeats an idempotent step while its error may pass.
func (m *Manager) persist(ctx context.Context, step func() error) error {
	for try := 1; ; try++ {
		err := step()
		if !kv.IsTemporary(err) || try == persistTries || !m.cfg.Runtime.Sleep(ctx, retryPause) {
			return err
		}
	}
}

// Change runs a command. Import must have succeeded before.
func (m *Manager) Change(ctx context.Context, c tenancy.Command) error {
	return m.persist(ctx, func() error { return m.cfg.Node.ChangeMap(ctx, c) })
}

// Import moves listed tenants into the catalog, if there are any.
func (m *Manager) Import(ctx context.Context) error {
	d, err := m.cfg.Users.Demand(ctx, true)
	if err != nil || !d.NeedsImport(m.cfg.Node.ShardMap()) {
		return err
	}
	if err := m.Change(ctx, d.Import()); err != nil {
		return err
	}
	return m.cfg.Users.Publish(ctx)
}

// FirstKey reads the first key of a tenant.
func (m *Manager) FirstKey(ctx context.Context, shard kv.ShardID) (kv.RangeResponse, error) {
	store, err := m.cfg.Node.Tenant(ctx, shard)
	if err != nil {
		return kv.RangeResponse{}, err
	}
	return store.Range(ctx, kv.RangeRequest{Limit: 1, KeysOnly: true})
}
