package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Tenants are those of a run beside the default tenant.
type Tenants struct {
	// Most is how many there may be at a time.
	Most int
	// Change is the mean time after which one is added or removed; with 0 the first stays alone.
	Change time.Duration
}

// mayAddTenants gives some seeds tenants.
func (cfg *Config) mayAddTenants() {
	rng := rand.New(rand.NewPCG(cfg.Seed, 0x7e4))
	cfg.Tenants = Tenants{Most: []int{0, 0, 0, 2, 2, 3}[rng.IntN(6)], Change: often(rng)}
}

// hasTenants reports whether the run has tenants. It has none with remap, whose maps are in no log.
func (cfg *Config) hasTenants() bool { return cfg.Tenants.Most > 0 && cfg.Faults.Remap == 0 }

// changeTenants asks a node to add a tenant, or to remove one.
func (c *mapChanges) changeTenants() {
	if !c.cfg.hasTenants() {
		return
	}
	via := c.anybody()
	if !via.serves() || via.pausedUntil > c.now {
		return
	}
	m := c.named(via.shards.Map())
	if len(m.Tenants) < c.cfg.Tenants.Most {
		c.addTenant(via, &m)
	} else if c.chance(0.5) {
		newer := max(c.rng.IntN(len(m.Tenants)), c.rng.IntN(len(m.Tenants)))
		c.removeTenant(via, &m, m.Tenants[newer].ID)
	}
}

// addTenant does what node/admin_tenants.go does. Some tenants get a quota that they may reach.
func (c *mapChanges) addTenant(via *node, m *placement.Map) {
	directories := map[kv.NodeID]kv.Incarnation{via.id: via.member.Identity().ReplicaIncarnation()}
	for id, peer := range via.member.Peers() {
		// A directory that was lost since its last greeting may be one loss too many.
		n := c.nodes[id]
		if peer.Role != wire.RoleUndecided && (!n.wiped || n.serves() && via.knows(n)) {
			directories[id] = peer.ReplicaIncarnation()
		}
	}
	var quotaBytes int64
	if !c.cfg.Recover && c.chance(0.3) {
		quotaBytes = 500 << c.rng.IntN(4)
	}
	next, err := m.AddTenant("tenant", quotaBytes, placement.NewReports(via.answers()), directories)
	if err != nil {
		return // too few nodes run
	}
	s := next.Shard(next.System.LastTenant)
	c.trace.sayf("%v asks for the tenant %v: %+v", via.id, s.ID, *s.Tenant)
	c.propose(via, &next)
	founder := c.nodes[s.Nodes[c.rng.IntN(len(s.Nodes))]]
	if c.cfg.Faults.Wipe > 0 && c.chance(0.3) && c.faults.whole() && c.faults.wipe(founder) {
		c.probe.struck(FaultAtBirth)
	}
}

func (c *mapChanges) removeTenant(via *node, m *placement.Map, id kv.ShardID) {
	next, err := tenancy.Discard(id)(m)
	c.must(err)
	c.trace.sayf("%v asks to remove the tenant %v", via.id, id)
	c.tenant(id).leaving = true
	c.propose(via, &next)
}

// propose asks for a map with other tenants. At times a node learns of it seconds later, so that
// its replica is born late, or outlives the others.
func (c *mapChanges) propose(via *node, next *placement.Map) {
	c.proposed = append(c.proposed, next)
	via.ask(next)
	if late := c.anybody(); c.cfg.Faults.Partition > 0 && late != via && c.chance(0.4) {
		c.trace.sayf("%v gets no maps for a while", late.id)
		c.network.withholdMaps(late.id, c.between(0, 3*time.Second))
	}
}

func (c *mapChanges) isUndecided(m *placement.Map) bool { return m.NewerThan(&c.shards) }

// endTenantChanges outdates the proposed maps, so that none takes effect during the last checks.
func (c *mapChanges) endTenantChanges() {
	c.changeMap("a newer map",
		func(*placement.Map) bool { return !slices.ContainsFunc(c.proposed, c.isUndecided) },
		func(m *placement.Map, _ *placement.Reports) (placement.Map, error) {
			return nextMap(m), nil
		})
}

// followTenants starts the clients of new tenants. Those of removed ones go on for a second.
func (c *mapChanges) followTenants() {
	if !c.cfg.hasTenants() {
		return
	}
	for _, s := range c.shards.Tenants {
		if c.tenant(s.ID) == nil {
			c.startTenant(&s)
		}
	}
	for _, t := range c.tenants {
		if t.isRemoved() && !t.ended {
			c.after(time.Second, t.end)
		}
	}
}

func (c *tenant) end() {
	if !c.ended {
		c.probe.struck(FaultRemovedTenant)
	}
	c.ended = true
}

// tenantOpsMax is more than the operations of a tenant.
const tenantOpsMax = 100_000

// startTenant starts the clients of a new tenant. Some tenants skip far ahead of the others.
func (c *mapChanges) startTenant(s *placement.Shard) {
	c.probe.struck(FaultNewTenant)
	like := &c.root.history
	t := c.newTenant(c.drawTenantLoad(), History{
		Distance: c.cfg.Distance,
		Tenant:   s.ID, opsAfter: uint64(s.ID-kv.FirstTenant+1) * tenantOpsMax,
		Drift: like.Drift, Gentle: like.Gentle, Repeats: like.Repeats, Replays: like.Replays,
	})
	if quota := s.Tenant.QuotaBytes; quota < kv.TenantQuotaDefault {
		t.history.QuotaBytes, t.load.Alarmers, t.load.LongValue = quota, 1, 0
	}
	t.keys = c.root.keys
	t.addClients()
	t.beginLoad()
	if n := c.anybody(); n.serves() && !c.healed && c.chance(0.4) {
		t.ask(n, &Op{
			ID: t.nextOp(), Client: len(t.clients), Node: n.id,
			Txn: &kv.TxnRequest{}, BumpTo: 100 << c.rng.IntN(14),
		})
	}
}

// drawTenantLoad draws a few clients of the kinds that the default tenant may have.
func (c *mapChanges) drawTenantLoad() *Load {
	like, rng := &c.cfg.Load, c.rng
	oneIn := func(n int) int { return rng.IntN(n) / (n - 1) }
	l := &Load{
		Length: like.Length, LongValue: like.LongValue, Plain: like.Plain,
		Think: c.between(30*time.Millisecond, 150*time.Millisecond),
		Rest:  []time.Duration{0, 500 * time.Millisecond, 2 * time.Second}[rng.IntN(3)],

		Watchers: rng.IntN(3), Compactors: oneIn(2), LeaseHolders: oneIn(2),
	}
	if c.cfg.Recover {
		l.Compactors = min(1, like.Compactors) // none after the recovery
	} else {
		l.Alarmers, l.Clearers, l.Counters = oneIn(6), oneIn(4), min(like.Counters, oneIn(2))
	}
	l.Clients = 1 + oneIn(2) + l.tasks() + l.Clearers
	return l
}

// strikeFounder at times crashes a node that has written the first state of a tenant: before the
// flush, or soon after.
func (c *faults) strikeFounder(n *node) {
	if c.cfg.Faults.Crash == 0 || !c.chance(0.15) {
		return
	}
	n.after(c.around(5*time.Millisecond), func() {
		if !c.healed {
			c.probe.struck(FaultAtBirth)
			c.crashFor(n)
		}
	})
}

// isNeededForBirth reports whether a tenant that has had no leader yet, or is only proposed, would
// lack a majority without this node's directory.
func (n *node) isNeededForBirth() bool {
	tenants := slices.Clone(n.c.shards.Tenants)
	for _, m := range n.c.proposed {
		if n.c.mapChanges.isUndecided(m) {
			tenants = append(tenants, m.Tenants...)
		}
	}
	return slices.ContainsFunc(tenants, func(s placement.Shard) bool {
		_, wasLed := n.c.groups[s.ID]
		return !wasLed && !n.leavesMajority(s.Tenant.Founders)
	})
}

// checkBirth checks that a node begins a tenant's replica once. A second one would have the same
// ID, without the votes and entries of the first.
func (c *observer) checkBirth(n *node, shard kv.ShardID) {
	t := c.tenant(shard)
	if t == nil {
		return
	}
	if slices.Contains(t.born, n.id) {
		t.failf("the replica on %v is born again", n.id)
	}
	t.born = append(t.born, n.id)
}
