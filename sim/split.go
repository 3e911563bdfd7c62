package sim

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// split requests the split of a shard at some key.
func (c *mapChanges) split() {
	n := c.anybody()
	if !n.serves() || c.cfg.Recover && len(c.shards.Shards) >= recoveredShardsMax {
		return
	}
	at := c.root.keys.all[c.rng.IntN(len(c.root.keys.all))]
	next, err := n.shards.Map().PlanSplit(at)
	if err != nil {
		return // a shard begins there, or is being split
	}
	c.probe.struck(FaultSplit)
	n.note("split", next.Version(), uint64(next.Locate(at).ID))
	c.trace.sayf("%v asks for a split at %q", n.id, at)
	c.root.saved.noteShard(next.Locate(at).Split.Child)
	fault, s := splitFault(c.rng.IntN(int(splitFaultKinds))), next.Locate(at)
	if last := len(s.Nodes) - 1; fault == membersToo && last > 1 {
		s.Nodes = slices.Clone(s.Nodes)
		s.Nodes[last], s.Nodes[last-1] = s.Nodes[last-1], s.Nodes[last]
	}
	n.ask(&next)
	c.splitFaults.disturb(fault, s)
}

// births opens the new shards of splits and tenants, once the engine is durable.
func (t *thread) births(list []replica.Birth) {
	n := t.node
	stall := max(n.disk.flushTakes, time.Duration(n.disk.stalledUntil-n.c.now))
	n.whenRunning(stall+n.c.around(3*time.Millisecond), func() {
		n.flush()
		for _, b := range list {
			n.c.observer.checkBirth(n, b.Shard)
			to := n.threadOf(b.Shard)
			to.post(input{call: func(now wire.Instant) {
				if err := to.worker.Adopt(now, b); err != nil {
					n.c.failf("%v: open the new %v: %v", n.id, b.Shard, err)
				}
			}})
		}
	})
	if list[0].Shard.IsTenant() {
		n.c.faults.strikeFounder(n)
	}
}

// wasSplit reports whether a shard was split.
func (c *mapChanges) wasSplit() bool {
	return len(c.shards.Shards)+len(c.shards.System.Merged) > c.cfg.Shape.Shards
}

// unsplit reports whether all splits are finished: the map has all shards, and the
// replicas have deleted the keys that other shards own now.
func (c *mapChanges) unsplit() bool {
	if c.shards.PlansSplit() || !c.unmerged() {
		return false
	}
	for _, s := range c.shards.Shards {
		for _, r := range c.replicas(s.ID) {
			if r.Splits().IsUnderWay() {
				return false
			}
		}
	}
	return true
}
