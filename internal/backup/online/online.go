// Package online has what a running node does with backups on request: it writes one, and it
// restores or rewinds a tenant (decision 50). The HTTP API calls it, from any goroutine.
//
//	a backup, a snapshot, or the tenant's past ──> versions.Source ──> new shard ──> catalog
//
// Invariants:
//
//  1. Nothing changes until the whole file is verified.
//  2. The old shard is only read. It serves until package hosting fences and replaces it.
//  3. The new shard is compacted above every revision of the old one.
//  4. If the old shard answers, a file has its last write before it is replaced.
package online

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// Node is the local node. It checks no permissions, and asks no cluster that it follows.
type Node interface {
	backup.Tenants
	Status(ctx context.Context) (kv.Status, error)
}

// Config has the parts of a Service.
type Config struct {
	Node Node
	// Store enforces the permissions in Users.
	Store kv.Store
	Users *auth.Keeper
	// Temp is the directory for temporary files.
	Temp string
	// Save writes a tenant's shard to a file that the node keeps, and says where that is.
	Save func(context.Context, kv.ShardID, etcdfile.Options) (string, error)
	Log  *slog.Logger
}

// Service serves backups and restores. Its methods block until they are done or their context ends.
type Service struct {
	cfg      Config
	restores *prometheus.CounterVec
}

// New returns a Service, and registers its metrics.
func New(cfg Config, registry prometheus.Registerer) *Service {
	s := &Service{cfg: cfg, restores: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "miruvor_backup_tenant_restores_total",
		Help: "Restores and rewinds of tenants that this node has run, by result.",
	}, []string{"result"})}
	registry.MustRegister(s.restores)
	return s
}

// BackupRequest asks for a backup of the caller's tenant.
type BackupRequest struct {
	// Revision is 0 for the current one.
	Revision kv.Revision
	// Whole adds all other tenants to the default one.
	Whole bool
	// Anonymous is backup.Options.Anonymous.
	Anonymous bool
}

// Backup writes a backup to w. That of a tenant other than the default one has no users.
func (s *Service) Backup(ctx context.Context, w io.Writer, req BackupRequest) error {
	tenant, err := s.cfg.Users.RequireOwner(ctx, "take a backup")
	if err != nil {
		return err
	}
	opts := backup.Options{
		Revision: req.Revision, Hold: req.Revision == 0, Tenants: s.cfg.Node,
		Anonymous: req.Anonymous,
	}
	if opts.Owner, err = s.cfg.Users.BoundSettings(ctx); err != nil {
		return err
	}
	if tenant.Shard == kv.DefaultTenant {
		opts.Anonymous = opts.Anonymous || !req.Whole // a part of the cluster can't continue it
		opts.Users = func(context.Context) (*auth.Tables, error) {
			t, err := s.cfg.Users.Tables(ctx, nil)
			if err == nil && req.Revision != 0 {
				t, err = s.beforeClaims(ctx, t, req.Revision)
			}
			if err != nil || req.Whole {
				return t, err
			}
			return t.WithOnly(func(kv.ShardID) bool { return false }), nil
		}
	}
	_, err = backup.Write(auth.AsNode(ctx), s.cfg.Store, w, opts)
	return err
}

// beforeClaims removes the tenants whose keys the default one still had at a revision. A restored
// cluster would delete those, and serve the tenant's current ones instead.
func (s *Service) beforeClaims(
	ctx context.Context, t *auth.Tables, at kv.Revision,
) (*auth.Tables, error) {
	store, err := s.cfg.Node.Tenant(ctx, kv.DefaultTenant)
	if err != nil {
		return nil, err
	}
	for _, tenant := range t.Tenants {
		if at > tenant.Claimed {
			continue
		}
		keys := kv.PrefixRange(tenant.Prefix)
		first, err := store.Range(ctx, kv.RangeRequest{Range: keys, Revision: at, Limit: 1})
		if err != nil {
			return nil, err
		}
		if len(first.KVs) > 0 {
			t = t.BeforeClaim(tenant.Name)
		}
	}
	return t, nil
}

// Now implements sched.Clock, with the time of the node.
func (s *Service) Now() time.Time { return sched.Now(s.cfg.Node) }
