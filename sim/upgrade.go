package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// release is what the nodes of an earlier release tell and understand. These facts are not taken
// from the table of features, so that a wrong row fails a run.
type release struct {
	name  string
	level wire.Level
	// entryKindMax is the highest kind of log entry that it can apply.
	entryKindMax byte
	// mapChanges, tenants and systemPrimary are true if it can read a map that lists nodes, or one
	// with tenants, and take part in a transaction that the system shard decides.
	mapChanges, tenants, systemPrimary bool
}

// releases has the earlier releases by Config.UpgradeFrom.
var releases = map[int]*release{
	1: {name: "0.1.0", level: 0, entryKindMax: 10},
	2: {name: "0.2.0", level: 19, entryKindMax: 19, mapChanges: true},
	3: {
		name: "0.3.0", level: 21, entryKindMax: 21,
		mapChanges: true, tenants: true, systemPrimary: true,
	},
}

// program is the release of a node's process, and the one for its next start. nil is this source.
type program struct{ running, installed *release }

func (p program) level() wire.Level {
	if p.running == nil {
		return feature.Current
	}
	return p.running.level
}

// mayUpgrade lets an earlier release found the cluster of some seeds.
func (cfg *Config) mayUpgrade() {
	if rng := rand.New(rand.NewPCG(cfg.Seed, 0x0b9)); rng.IntN(4) == 0 {
		cfg.UpgradeFrom = 1 + rng.IntN(len(releases))
	}
}

// foundingRelease returns the release of the founders, nil for this source.
func (cfg *Config) foundingRelease() *release {
	f := &cfg.Faults
	losesNodes := cfg.Recover || cfg.Memory || f.Lose > 0 || f.Join > 0 || f.Absence > 0
	switch {
	case f.none(): // a restart would be one
		return nil
	// 0.1.0 can't go on without a founder, and refuses to delete large ranges.
	case cfg.UpgradeFrom == 1 && (losesNodes || cfg.Load.LongValue > 0):
		return releases[2]
	}
	return releases[cfg.UpgradeFrom]
}

// scheduleUpgrades upgrades each founder in the first half of the load, so that the new features
// are used in the second.
func (c *faults) scheduleUpgrades() {
	rng := rand.New(rand.NewPCG(c.cfg.Seed+c.cfg.Salt<<32, 0x0b9<<32))
	for _, id := range c.order {
		if n := c.nodes[id]; n.program.installed != nil {
			at := time.Duration(rng.Float64() * float64(c.cfg.Load.Length/2))
			c.after(at, func() { c.by(rng, n.upgrade) })
		}
	}
}

// upgrade installs this source, and restarts the process unless another fault does.
func (n *node) upgrade() {
	n.c.probe.struck(FaultUpgrade)
	n.c.trace.sayf("%v is upgraded from %s", n.id, n.program.installed.name)
	n.program.installed = nil
	switch {
	case n.state == joining:
		n.reboot(100)
	case n.serves() && !n.leaving:
		n.leaving = true
		n.handOver(n.c.now + Time(2*time.Second))
	}
}

// mayUse reports whether any node would let a client use a feature. Package node checks some
// features before a request reaches the core.
func (c *cluster) mayUse(f feature.Feature) bool {
	return c.cfg.UpgradeFrom == 0 || slices.ContainsFunc(c.order, func(id kv.NodeID) bool {
		n := c.nodes[id]
		return n.serves() && n.threads[0].worker.Replicas().Support().Has(f)
	})
}

// checkKnowsMessage fails if the node's release would misread a message, or stop at it. Requests
// that it would merely refuse are allowed.
func (n *node) checkKnowsMessage(m *wire.Message) {
	switch r := n.program.running; {
	case r == nil:
	case m.Raft != nil && m.Raft.Msg.GetType() == raftpb.MsgApp:
		for _, e := range m.Raft.Msg.GetEntries() {
			data := e.GetData()
			if e.GetType() == raftpb.EntryNormal && len(data) > 0 && data[0] > r.entryKindMax {
				n.c.failf("%v runs %s, and gets a log entry of kind %d", n.id, r.name, data[0])
			}
		}
	case m.Request != nil && m.Request.Lease != nil:
		if l := m.Request.Lease; l.Op == wire.LeaseGrant && l.ID < 0 {
			n.c.failf("%v runs %s, and gets a grant of lease %d", n.id, r.name, l.ID)
		}
	case m.Request != nil && m.Request.Prepare != nil:
		if m.Request.Prepare.Primary == kv.SystemShard && !r.systemPrimary {
			n.c.failf("%v runs %s, and gets %s", n.id, r.name, describe(m))
		}
	}
}

// checkKnowsMap is checkKnowsMessage for a shard map, which also reaches nodes without replicas.
func (n *node) checkKnowsMap(m *placement.Map) {
	r := n.program.running
	if r != nil && (len(m.Nodes) > 0 && !r.mapChanges || m.System.LastTenant != 0 && !r.tenants) {
		n.c.failf("%v runs %s, and gets the map %v", n.id, r.name, m)
	}
}
