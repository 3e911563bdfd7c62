package move

import (
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// tenantsHost has a follow.Store for each tenant of a process. It implements follow.Host.
type tenantsHost struct {
	*host
	side *side
	// cfg is that of the cluster's Store.
	cfg     follow.Config
	byShard map[kv.ShardID]*process
	// last is the last map that the node had while it served.
	last *placement.Map
}

// configure gives a new process its tenantsHost.
func (s *side) configure(p *process, cfg *follow.Config) {
	p.copies = make(chan struct{}, 1)
	p.tenants = &tenantsHost{
		host: &host{process: p, run: s.hostingRun}, side: s, cfg: *cfg,
		byShard: map[kv.ShardID]*process{}, last: new(placement.Map),
	}
	cfg.Host = p.tenants
	cfg.Go = func(run func(context.Context)) { s.w.spawn(p, func() { run(s.w.ctx) }) }
	cfg.Layout = func() follow.Layout {
		hasTenants := len(p.tenants.ShardMap().Tenants) > 0
		return follow.Layout{HasTenants: hasTenants, Founding: s.founding()}
	}
	cfg.Time = func() (time.Time, bool) { return asToday(s.w.Now()), true }
}

// ShardMap does not block, unlike that of a host.
func (h *tenantsHost) ShardMap() *placement.Map {
	if h.node.Serves() {
		h.last = h.node.Map()
	}
	return h.last
}

// of returns the process of a tenant.
func (h *tenantsHost) of(id kv.ShardID) *process {
	if h.byShard[id] == nil {
		p, cfg := new(*h.process), h.cfg
		p.tenant, p.heard = id, worker.TenantMode{}
		cfg.Log, cfg.Endpoints, cfg.Cluster = cfg.Log.With("shard", id), nil, h.store
		cfg.Save = func(context.Context, follow.Keep) (string, error) { return "a file", h.save(p) }
		cfg.Copies, cfg.Go = p.copies, func(run func(context.Context)) {
			ctx, cancel := context.WithCancel(h.w.ctx)
			loops := h.w.spawn(p, func() { run(ctx) })
			h.w.spawn(p, func() {
				h.w.await(forever, func() bool {
					return loops.ended || h.ShardMap().HasRemoved(id)
				})
				cancel()
			})
		}
		p.store, h.byShard[id] = follow.New(p, cfg), p
	}
	return h.byShard[id]
}

func (h *tenantsHost) save(p *process) error {
	all, err := p.Range(h.w.ctx, kv.RangeRequest{})
	for _, v := range all.KVs {
		h.side.saved[string(v.Key)] = true
	}
	return err
}

func (h *tenantsHost) Follower(_ context.Context, id kv.ShardID) (*follow.Store, error) {
	switch s := h.ShardMap().Shard(id); {
	case s == nil:
		return nil, kv.ErrTenantNotFound
	case id == kv.DefaultTenant:
		return h.store, nil
	case s.Tenant.Lost:
		return nil, kv.ErrTenantLost
	case s.Tenant.Name == h.side.down:
		h.w.sleep(requestTimeout)
		return nil, kv.ErrTimeout
	}
	return h.of(id).store, nil
}

func (h *tenantsHost) Marks(context.Context) map[kv.ShardID]uint64 {
	marks := map[kv.ShardID]uint64{}
	for _, s := range h.ShardMap().Tenants {
		if n := h.cluster.Leader(s.ID); n != nil {
			marks[s.ID] = n.Replica(s.ID).Status().Applied
		}
	}
	return marks
}

// in returns the process that serves the client's tenant in a member, or nil.
func (s *source) in(member *process) *process {
	if s.tenant == "" {
		return member
	}
	for _, shard := range member.tenants.ShardMap().Tenants {
		e := shard.Tenant
		if e.State.IsCurrent() && !e.Lost && auth.ExactTenant(e.Name, e.ID) == s.tenant {
			return member.tenants.of(shard.ID)
		}
	}
	return nil
}

func (s *source) Tenant(exact string) follow.Source {
	return &source{w: s.w, from: s.from, tenant: exact}
}

func (s *source) Catalog(ctx context.Context, p follow.Poll) (*follow.Catalog, error) {
	return repeatable(s, func(f kv.Tenant) (*follow.Catalog, error) {
		return f.(*follow.Store).Catalog(ctx, p)
	})
}
