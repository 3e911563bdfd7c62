package sim

import (
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// release is what the nodes of a release tell and understand. These facts are not taken from the
// source, so that a new kind of entry without a gate fails a run.
type release struct {
	name  string
	level wire.Level
	// entryKindMax is the highest kind of log entry that it can apply.
	entryKindMax byte
}

// previous is the release from which a cluster can roll to this source.
var previous = &release{name: "0.4.0", level: 22, entryKindMax: 23}

// program is the release of a node's process, and the one for its next start. nil is this source.
type program struct{ running, installed *release }

func (p program) level() wire.Level {
	if p.running == nil {
		return feature.Current
	}
	return p.running.level
}

// mayUpgrade lets the previous release found the cluster of some seeds.
func (cfg *Config) mayUpgrade() {
	cfg.Upgrade = rand.New(rand.NewPCG(cfg.Seed, 0x0b9)).IntN(4) == 0
}

// foundingRelease returns the release of the founders, nil for this source.
func (cfg *Config) foundingRelease() *release {
	if !cfg.Upgrade || cfg.Faults.none() { // a restart would be a fault
		return nil
	}
	return previous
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

// checkKnowsMessage fails if the node's release would stop at a log entry.
func (n *node) checkKnowsMessage(m *wire.Message) {
	r := n.program.running
	if r == nil || m.Raft == nil || m.Raft.Msg.GetType() != raftpb.MsgApp {
		return
	}
	for _, e := range m.Raft.Msg.GetEntries() {
		data := e.GetData()
		if e.GetType() == raftpb.EntryNormal && len(data) > 0 && data[0] > r.entryKindMax {
			n.c.failf("%v runs %s, and gets a log entry of kind %d", n.id, r.name, data[0])
		}
	}
}

// checkKnowsMap fails if a shard map counts the node as upgraded before it is.
func (n *node) checkKnowsMap(m *placement.Map) {
	if r := n.program.running; r != nil && m.System.Level > r.level {
		n.c.failf("%v runs %s, and gets the map %v", n.id, r.name, m)
	}
}
