package sim

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// placeID is the ID of requests for new maps, whose answers are ignored.
const placeID = 1 << 62

// place changes the nodes of one shard: it adds a replica, removes one, or both. It
// requests that with a new map, as when nodes join and leave.
func (c *mapChanges) place() {
	n := c.anybody()
	if !n.serves() || len(c.order) == 1 {
		return
	}
	c.probe.struck(FaultPlace)
	next := c.placed(n.shards.Map())
	n.note("place", next.Version(), 0)
	c.trace.sayf("%v asks for shard map %d: %v", n.id, next.Version(), next)
	n.ask(&next)
}

// ask requests a new map through one of the node's workers.
func (n *node) ask(next *placement.Map) {
	if n.c.cfg.Recover { // as in a real node; a recovery and a check rely on it
		next = new(n.c.mapChanges.named(next))
	}
	t := n.threads[n.c.rng.IntN(len(n.threads))]
	t.post(input{call: func(now wire.Instant) {
		t.worker.Submit(now, worker.Request{
			ID: placeID, Map: &wire.MapRequest{Next: next.Encode()},
			Deadline: now + wire.Instant(n.c.cfg.stretch(time.Second)),
		})
	}})
}

// nextMap returns a copy of m with the next version.
func nextMap(m *placement.Map) placement.Map {
	next := *m
	next.System.Epoch++
	next.Shards, next.Tenants = slices.Clone(m.Shards), slices.Clone(m.Tenants)
	return next
}

// placed returns the map after m, with other nodes for one shard.
func (c *mapChanges) placed(m *placement.Map) placement.Map {
	next := nextMap(m)
	all := slices.AppendSeq([]*placement.Shard{&next.System}, next.DataShards)
	s := all[c.rng.IntN(len(all))]
	s.Nodes = slices.Clone(s.Nodes)
	if other := c.anybody().id; !slices.Contains(s.Nodes, other) && !isLeaving(m, other) {
		s.Nodes = append(s.Nodes, other)
	}
	for least := c.leastNodes(); len(s.Nodes) > least && c.chance(0.6); {
		i := c.rng.IntN(len(s.Nodes))
		s.Nodes = slices.Delete(s.Nodes, i, i+1)
	}
	return next
}

// isLeaving reports whether a node is leaving the cluster or has left it. Such nodes
// get no replicas.
func isLeaving(m *placement.Map, id kv.NodeID) bool {
	return slices.ContainsFunc(m.Nodes, func(n placement.Node) bool {
		return n.ID == id && n.State != placement.NodeMember
	})
}

// leastNodes is the least number of nodes for a shard: three if one may lose its
// directory.
func (c *mapChanges) leastNodes() int {
	if c.cfg.Faults.Wipe > 0 || c.cfg.Memory {
		return 3
	}
	return 1
}

// moved handles a map that the system shard has applied.
func (c *mapChanges) moved(m *placement.Map) {
	follows := c.driven != nil || c.cfg.Faults.Place > 0 || c.cfg.Faults.Split > 0 ||
		c.cfg.Faults.Merge > 0 || c.cfg.Faults.Absence > 0 || c.cfg.plans() || c.cfg.hasTenants()
	if follows && m.NewerThan(&c.shards) {
		c.shards, c.every = *m, nil
		c.changeNodes(m)
		c.followTenants()
	}
}

// isPlaced reports whether a shard has voters on all nodes that the map assigns to it.
func (c *mapChanges) isPlaced(d *placement.Descriptor, s placement.Shard) bool {
	return !slices.ContainsFunc(s.Nodes, func(id kv.NodeID) bool {
		rep, ok := d.On(id)
		return !ok || rep.Learner
	})
}

// changeMap asks for a change of the map until it is done.
func (c *mapChanges) changeMap(
	what string, done func(*placement.Map) bool,
	change func(*placement.Map, *placement.Reports) (placement.Map, error),
) {
	var refusal error
	for end := c.now + Time(c.cfg.stretch(20*time.Second)); ; c.runFor(200 * time.Millisecond) {
		m, via := c.named(&c.shards), c.anybody()
		if done(&m) {
			return
		}
		if c.now > end {
			c.failf("waited in vain for %s: %v: %s", what, refusal, c.status())
		}
		if !via.serves() {
			continue
		}
		var next placement.Map
		if next, refusal = change(&m, placement.NewReports(via.answers())); refusal == nil {
			via.ask(&next)
		}
	}
}
