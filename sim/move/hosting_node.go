package move

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/hosting"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// host is a process with a hosting.Manager. It implements hosting.Node and hosting.Users.
type host struct {
	*process
	run     *hostingRun
	manager *hosting.Manager
	answer  func([]byte) []byte
}

func (r *hostingRun) startHost(p *process) {
	h := &host{process: p, run: r}
	h.manager = hosting.New(hosting.Config{
		Node: h, Users: h, Runtime: r.w,
		Log: slog.New(slog.NewTextHandler(r, nil)).With("node", p.String()),
	})
	r.hosts[p.node.ID-1] = h
	r.w.spawn(p, func() { h.manager.Run(r.w.ctx) })
}

// Write takes a line of a manager's log.
func (r *hostingRun) Write(line []byte) (int, error) {
	if r.faultless && bytes.Contains(line, []byte(kv.ErrTimeout.Error())) {
		r.w.failf("a job waits for what it has paused: %s", line)
	}
	return r.w.Write(line)
}

// in returns the process for the requests to a tenant that a version of the map has routed.
func (h *host) in(tenant kv.ShardID, routed uint64) *process {
	p := *h.process
	p.tenant, p.routed, p.heard = tenant, routed, worker.TenantMode{}
	if tenant.IsTenant() {
		p.store = follow.New(&p, follow.Config{
			RequestTimeout: requestTimeout, Runtime: h.w, Log: slog.New(slog.DiscardHandler),
		})
	}
	return &p
}

func (h *host) Tenant(_ context.Context, id kv.ShardID) (kv.Tenant, error) {
	if h.isLost(id) {
		return nil, kv.ErrTenantLost
	}
	if h.tenants != nil && id.IsTenant() {
		return h.tenants.of(id).store, nil
	}
	return h.in(id, 0).store, nil
}

func (h *host) isLost(id kv.ShardID) bool {
	s := h.ShardMap().Shard(id)
	return id.IsTenant() && s != nil && s.Tenant.Lost
}

func (h *host) DescribeTenant(_ context.Context, id kv.ShardID) ([]kv.TenantShard, error) {
	s := kv.TenantShard{ID: id}
	if n := h.cluster.Leader(id); n != nil {
		s.State = n.Replica(id).TenantState()
	}
	return []kv.TenantShard{s}, nil
}

func (h *host) ShardMap() *placement.Map {
	h.w.await(forever, h.node.Serves)
	return h.node.Map()
}

func (h *host) RefreshMap(context.Context) error {
	req := &wire.MapRequest{Known: h.ShardMap().Version(), Linearizable: true}
	return h.do(worker.Request{Map: req}).Err
}

// ChangeMap often strikes the process right afterwards, so that jobs end in each state.
func (h *host) ChangeMap(ctx context.Context, c tenancy.Command) error {
	for {
		if err := h.RefreshMap(ctx); err != nil {
			return err
		}
		m := *h.ShardMap()
		if len(m.Nodes) == 0 {
			for _, n := range h.cluster.Nodes {
				name := n.ID.String()
				m.Nodes = append(m.Nodes, placement.Node{ID: n.ID, Name: name, Peer: name})
			}
			m.System.Replicas = len(m.System.Nodes)
		}
		next, err := c(&m)
		if err != nil || !next.NewerThan(&m) {
			return err
		}
		h.run.noteProposal(&m, &next)
		err = h.do(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}}).Err
		if err == nil {
			h.run.noteMap(h, &next)
		}
		if !errors.Is(err, kv.ErrConflict) {
			return err
		}
	}
}

func (h *host) Room(context.Context) (tenancy.Room, error) {
	var answers []kv.StatusAnswer
	directories := map[kv.NodeID]kv.Incarnation{}
	for _, p := range h.cluster.left() {
		n := p.node
		if !n.Serves() {
			return tenancy.Room{}, kv.ErrNotReady
		}
		answers = append(answers, kv.StatusAnswer{Node: n.ID, Status: kv.Status{Ready: true}})
		directories[n.ID] = n.Incarnation()
	}
	return tenancy.Room{Reports: placement.NewReports(answers), Directories: directories}, nil
}

func (h *host) Fence(_ context.Context, shard kv.ShardID, f wire.Fence) error {
	return h.do(worker.Request{Fence: &f, FenceShard: shard}).Err
}

func (h *host) Answer(_ string, f func([]byte) []byte) { h.answer = f }

// AskAll at times denies all jobs, so that some are abandoned while they run.
func (h *host) AskAll(context.Context, string, []byte) (all []meter.Answer) {
	if !h.w.calm && h.w.oneIn(8) {
		return nil
	}
	for _, other := range h.run.hosts {
		if all = append(all, meter.Answer{}); !other.dead && !other.paused {
			all[len(all)-1].Data = other.answer(nil)
		}
	}
	return all
}

func (h *host) Demand(ctx context.Context, newest bool) (_ *tenancy.Demand, err error) {
	if newest {
		err = h.RefreshMap(ctx)
	}
	c := tenancy.NewCatalog(h.ShardMap(), nil)
	d := &tenancy.Demand{Wanted: c.Claimable(h.run.used)}
	for _, t := range c.Tenants {
		if len(t.Prefix) > 0 && !slices.Contains(h.run.used, string(t.Prefix)) {
			d.Unused = append(d.Unused, t.Shard)
		}
	}
	return d, err
}

func (h *host) Publish(context.Context) error { return nil }

// route does what the guard does: it returns the process for the tenant of some keys.
func (h *host) route(keys ...string) (_ *process, err error) {
	var t *tenancy.Tenant
	c := tenancy.NewCatalog(h.ShardMap(), nil)
	for _, key := range keys {
		if t, err = c.Route(t, kv.PointRange([]byte(key))); err != nil {
			return nil, err
		}
	}
	if h.isLost(t.Shard) {
		return nil, kv.ErrTenantLost
	}
	return h.in(t.Shard, c.Version), nil
}
