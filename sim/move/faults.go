package move

import (
	"cmp"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// faults strike a process or its cluster. Each returns the function that ends it.
var faults = []struct {
	name  string
	begin func(p *process, c *cluster) (end func())
}{
	{"kill", func(p *process, c *cluster) func() {
		p.node.Kill()
		return c.startAll
	}},
	{"crash amid effects", func(p *process, c *cluster) func() {
		p.node.CrashAfter(1 + c.w.rng.IntN(20))
		return func() {
			p.node.CrashAfter(0)
			c.startAll()
		}
	}},
	{"power loss", func(_ *process, c *cluster) func() {
		for _, n := range c.Nodes {
			n.Crash()
		}
		return c.startAll
	}},
	{"pause", func(p *process, _ *cluster) func() {
		p.paused = true
		p.node.Pause()
		return func() {
			p.paused = false
			p.node.Resume()
		}
	}},
	{"isolation", func(p *process, c *cluster) func() {
		c.Isolate(p.node)
		return c.Connect
	}},
	{"isolation of one replica", func(p *process, c *cluster) func() {
		shard := cmp.Or(c.tenant, kv.ShardID(c.w.rng.IntN(2)))
		c.Drop = func(m *sim.Message) bool {
			return m.RaftOf(shard) != nil && (m.From == p.node.ID || m.To == p.node.ID)
		}
		return func() { c.Drop = nil }
	}},
	{"stalled disk", func(p *process, _ *cluster) func() {
		p.node.StallDisk(true)
		return func() { p.node.StallDisk(false) }
	}},
	{"move of the tenant's replica", func(p *process, c *cluster) func() {
		c.w.spawn(p, p.moveTenant)
		return func() {}
	}},
	{"copy of another tenant", func(p *process, _ *cluster) func() {
		select {
		case p.copies <- struct{}{}:
			return func() { <-p.copies }
		default:
			return func() {}
		}
	}},
	{"cut from the source", func(_ *process, c *cluster) func() {
		c.cuts++
		return func() { c.cuts-- }
	}},
}

// strike begins a fault soon, unless the run is calm.
func (w *world) strike(p *process) {
	w.spawn(nil, func() {
		if w.sleep(w.upTo(10 * tick)); w.calm || p.dead {
			return
		}
		f, lasts := pick(w.rng, faults), w.upTo(3*time.Second).Truncate(tick)
		w.sayf("%v: %s for %v", p, f.name, lasts)
		w.faults++
		end := f.begin(p, p.cluster)
		w.sleep(lasts)
		end()
		w.faults--
	})
}

func (w *world) strikeNowAndThen() {
	for pauseMax := 2*time.Second + w.upTo(8*time.Second); ; {
		w.sleep(w.upTo(pauseMax))
		w.strike(pick(w.rng, w.clusters).anyProcess())
	}
}

// withoutFaults runs f once all faults have ended.
func (w *world) withoutFaults(f func()) {
	wasCalm := w.calm
	w.calm = true
	w.await(forever, func() bool { return w.faults == 0 })
	f()
	w.calm = wasCalm
}
