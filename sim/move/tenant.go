package move

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// createTenant is miruvor tenant create. One node has no replica of the tenant.
func (c *cluster) createTenant() {
	c.w.reach("tenant")
	c.hidden = true
	s := placement.Shard{
		ID: c.tenant, Epoch: 1, Nodes: []kv.NodeID{2, 3, 4},
		Tenant: &placement.Tenant{
			Settings: placement.Settings{Name: c.name, QuotaBytes: kv.TenantQuotaDefault},
		},
	}
	for i, node := range s.Nodes {
		c.w.await(forever, c.Node(node).Serves)
		s.Tenant.Founders = append(s.Tenant.Founders, placement.Replica{
			ID: kv.ReplicaID(i + 1), Node: node, Incarnation: c.Node(node).Incarnation(),
		})
	}
	lacksIt := func(p *process) bool { return !p.node.Serves() || len(p.node.Map().Tenants) == 0 }
	c.eventually("the tenant", func(p *process) error {
		if !slices.ContainsFunc(c.processes, lacksIt) {
			return nil
		}
		return cmp.Or(p.changeMap(func(m *placement.Map) bool {
			isNew := len(m.Tenants) == 0
			m.System.LastTenant, m.Tenants = s.ID, []placement.Shard{s}
			return isNew
		}), errors.New("a node lacks it"))
	})
	if c.source != nil {
		c.eventually("the source", func(p *process) error {
			return p.store.Begin(c.w.ctx, c.source.address())
		})
	}
	c.hidden = false
}

// address stays the same when the cluster is restored.
func (c *cluster) address() follow.Address {
	return follow.Address{Endpoints: []string{c.name[:1]}}
}

// hasOneShard reports whether the cluster or tenant can follow.
func (c *cluster) hasOneShard() bool { return c.tenant.IsTenant() || len(c.Shards()) == 2 }

// setSource is miruvor tenant set --follow. It does nothing to a cluster.
func (w *world) setSource(c *cluster) {
	if c.tenant.IsTenant() {
		c.eventually("a new source", func(p *process) error {
			return p.store.SetSource(w.ctx, c.source.address())
		})
	}
}

// awaitIdle waits until nothing runs for a tenant that was promoted, but the loop for its watches.
func (c *cluster) awaitIdle() {
	c.w.eventually("the end of the loops", func() error {
		runs := func(p *process) bool { return p.loops > min(p.streams, 1) }
		return errorUnless(!slices.ContainsFunc(c.processes, runs), "they run in %s", c.name)
	})
}

// changeMap proposes a changed copy of the node's map, if change returns true.
func (p *process) changeMap(change func(*placement.Map) bool) error {
	p.w.await(forever, p.node.Serves)
	next := *p.node.Map()
	next.System.Epoch++
	if next.Tenants = slices.Clone(next.Tenants); !change(&next) {
		return nil
	}
	return p.do(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}}).Err
}

// moveTenant tries to place the tenant on all nodes but this one.
func (p *process) moveTenant() {
	_ = p.changeMap(func(m *placement.Map) bool {
		for i := range m.Tenants {
			m.Tenants[i].Nodes = nil
			for _, n := range p.cluster.Others(p.node) {
				m.Tenants[i].Nodes = append(m.Tenants[i].Nodes, n.ID)
			}
		}
		return len(m.Tenants) > 0
	})
}

func (p *process) hear(m worker.TenantMode) {
	if p.tenants != nil && !p.tenant.IsTenant() {
		p = p.tenants.of(m.Tenant)
	}
	if p.heard.Leader = m.Leader; m.Epoch > p.heard.Epoch {
		p.heard = m
		p.store.ModeChanged()
	}
}

// runLoops implements follow.Config.Go.
func (p *process) runLoops(run func(context.Context)) {
	p.loops++
	p.w.spawn(p, func() {
		run(p.w.ctx)
		p.loops--
	})
}

func (p *process) Shard() kv.ShardID { return p.tenant }
func (p *process) Leader() kv.NodeID { return p.heard.Leader }

func (p *process) Status(context.Context) (kv.Status, error) { return kv.Status{}, nil }
