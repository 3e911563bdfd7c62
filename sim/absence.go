package sim

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// absence is a long pause of a shard's leader, as when a machine is suspended. Meanwhile the
// shard replaces its members. Then the node goes on, and at first reaches only the nodes that it
// knows as members and that are none any more.
type absence struct {
	*faults
	shard kv.ShardID
	node  *node
	// members are the shard's replicas as the paused node knows them.
	members []placement.Replica
	// replaced is how many of them the shard is to replace, at most until end.
	replaced int
	end      Time
	// mend ends the cut of the node's links, if they are cut.
	mend func()
}

// absenceMax bounds an absence whose shard does not get on.
const absenceMax = 8 * time.Second

// beginAbsence pauses a leader for long. At times a follower falls behind before, so that the
// leader has a snapshot to send when it goes on.
func (c *faults) beginAbsence() {
	s := c.allShards()[c.rng.IntN(len(c.allShards()))]
	if c.absent || len(s.Nodes) < 3 || !c.whole() {
		return
	}
	leader := c.leader(s.ID)
	a := &absence{faults: c, shard: s.ID, node: c.nodes[leader.Leader()], mend: func() {}}
	a.members = slices.Clone(leader.Descriptor().Replicas)
	a.replaced = 1 + c.rng.IntN(len(a.members))
	c.absent = true
	var lag time.Duration
	if behind := s.Nodes[c.rng.IntN(len(s.Nodes))]; behind != a.node.id && c.chance(0.7) {
		lag = c.between(300*time.Millisecond, time.Second)
		c.cutFor(lag, append(c.linksFrom(behind), c.linksTo(behind)...))
	}
	c.after(lag, a.begin)
}

func (a *absence) begin() {
	if a.healed || !a.node.serves() {
		a.absent = false
		return
	}
	a.probe.struck(FaultAbsence)
	a.end = a.now + Time(absenceMax)
	a.pause(a.node, absenceMax+4*time.Second)
	if a.chance(0.7) { // or else the messages wait for it
		a.mend = a.cutLinks(append(a.linksFrom(a.node.id), a.linksTo(a.node.id)...))
	}
	a.after(maintainPause, a.look)
}

// look asks for the replacement of the next member, or ends the absence.
func (a *absence) look() {
	s, leader := a.shards.Shard(a.shard), a.leader(a.shard)
	if a.healed || a.now >= a.end || s == nil || len(a.removed()) >= a.replaced {
		a.after(a.between(0, time.Second), a.wipeRemoved)
		return
	}
	a.after(maintainPause, a.look)
	if leader == nil || leader.Leader() == a.node.id {
		return
	}
	if d := leader.Descriptor(); len(d.Replicas) == len(s.Nodes) && a.mapChanges.isPlaced(d, *s) {
		a.replace(a.nodes[leader.Leader()], d)
	}
}

// replace asks for a map in which another node has the place of one of the old members.
func (a *absence) replace(via *node, d *placement.Descriptor) {
	old, other, m := a.members[a.rng.IntN(len(a.members))], a.anybody(), via.shards.Map()
	next := nextMap(m)
	s := next.Shard(a.shard)
	if now, ok := d.On(old.Node); s == nil || !ok || now.ID != old.ID || other == a.node ||
		slices.Contains(s.Nodes, other.id) || isLeaving(m, other.id) {
		return
	}
	s.Nodes = slices.Clone(s.Nodes)
	if i := slices.Index(s.Nodes, old.Node); i >= 0 {
		s.Nodes[i] = other.id
		a.trace.sayf("%v asks for shard map %d: %v", via.id, next.Version(), next)
		via.ask(&next)
	}
}

// removed returns the nodes of the old members that the shard has removed.
func (a *absence) removed() []kv.NodeID {
	leader := a.leader(a.shard)
	if leader == nil {
		return nil
	}
	var nodes []kv.NodeID
	for _, old := range a.members {
		if now, ok := leader.Descriptor().On(old.Node); !ok || now.ID != old.ID {
			nodes = append(nodes, old.Node)
		}
	}
	return nodes
}

// wipeRemoved at times gives a removed member a new disk before the paused node comes back.
func (a *absence) wipeRemoved() {
	removed := a.removed()
	others := slices.DeleteFunc(slices.Clone(removed), func(id kv.NodeID) bool {
		return id == a.node.id
	})
	if a.healed || a.cfg.Faults.Wipe == 0 || len(others) == 0 || len(others) == len(removed) ||
		!a.node.serves() || !a.wholeBut(a.node.threadOf(a.shard).worker.Replica(a.shard)) ||
		!a.chance(0.7) || !a.wipe(a.nodes[others[a.rng.IntN(len(others))]]) {
		a.comeBack()
		return
	}
	a.probe.reached(ReturnToNewDisk)
	a.after(a.between(0, 2*time.Second), a.comeBack)
}

// comeBack resumes the node. For a while it and the removed members reach only one another.
func (a *absence) comeBack() {
	a.mend()
	side := append(a.removed(), a.node.id)
	if len(side) > 2 && a.node.pausedUntil > a.now && a.node.serves() {
		a.probe.reached(ReturnToRemoved)
	}
	var links []link
	for _, from := range side {
		for _, l := range a.linksFrom(from) {
			if !slices.Contains(side, l.to) {
				links = append(links, l, link{l.to, l.from})
			}
		}
	}
	apart := a.between(0, 3*time.Second)
	a.cutFor(apart, links)
	a.node.resume()
	a.after(apart, func() { a.absent = false })
}
