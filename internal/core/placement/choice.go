package placement

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// choice chooses the nodes for all replicas that a join, a drain or a removal needs at once.
type choice struct {
	m       *Map
	reports *Reports
	// joining is the node that joins, 0 for none. It does not run yet.
	joining kv.NodeID
	// held counts the replicas of each node in the map. comingBytes is the size of those that
	// it has yet to get.
	held        map[kv.NodeID]int
	comingBytes map[kv.NodeID]int64
	// shareBytes is each node's share, as the planner weighs sizes.
	shareBytes map[kv.NodeID]int64
	// directories, unless it is nil, has the only nodes that can take a replica.
	directories map[kv.NodeID]kv.Incarnation
}

// newChoice returns a choice that changes the shards of m.
func newChoice(m *Map, r *Reports) *choice {
	c := &choice{m: m, reports: r, held: map[kv.NodeID]int{}, comingBytes: map[kv.NodeID]int64{}}
	c.shareBytes = map[kv.NodeID]int64{}
	m.all(func(s *Shard) {
		for _, id := range s.Nodes {
			c.hold(s, id)
			if st := r.leaders[s.ID]; st != nil && !votesOn(st, id) {
				c.comingBytes[id] += r.sizeOf(s)
			}
		}
	})
	return c
}

// hold counts a replica on a node.
func (c *choice) hold(s *Shard, id kv.NodeID) {
	if c.held[id]++; s.ID != kv.SystemShard {
		c.shareBytes[id] += c.reports.bytes[s.ID] + copyBytes
	}
}

// candidates returns the members without a replica of a shard.
func (c *choice) candidates(s *Shard) (ids []kv.NodeID) {
	for _, n := range c.m.Nodes {
		if n.State == NodeMember && !slices.Contains(s.Nodes, n.ID) {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// fill adds replicas to the shards with fewer than a number, and reports whether it added any.
func (c *choice) fill(replicas int) (added bool) {
	c.m.all(func(s *Shard) {
		for s.Merge == nil && len(s.Nodes) < replicas &&
			c.addCopy(s, c.m.copiedBytes(s, c.reports)) {
			added = true
		}
	})
	c.m.followTargets()
	return added
}

// addCopy gives a replica of a shard to the best node, and reports whether any can take it.
func (c *choice) addCopy(s *Shard, size int64) bool {
	best, bestRank := kv.NodeID(0), []int(nil)
	for _, id := range c.candidates(s) {
		if !c.canTake(id, size) {
			continue
		}
		if rank := c.rank(s, id, size); best == 0 || slices.Compare(rank, bestRank) < 0 {
			best, bestRank = id, rank
		}
	}
	if best == 0 {
		return false
	}
	s.Nodes = append(slices.Clone(s.Nodes), best)
	c.hold(s, best)
	c.comingBytes[best] += size
	return true
}

// canTake reports whether a node runs, and is not known to lack the room for a replica.
func (c *choice) canTake(id kv.NodeID, size int64) bool {
	if _, known := c.directories[id]; !known && c.directories != nil {
		return false
	}
	if c.reports.answered[id] == nil {
		return c.reports.reached[id] || id == c.joining
	}
	return !c.reports.hasSpaceAlarm(id) && c.reports.hasSpace(id, c.comingBytes[id]+roomFor(size))
}

// rank is the lower the better a node suits a replica: it is known not to get full, its zone has
// few replicas of the shard, and it has few replicas itself.
func (c *choice) rank(s *Shard, id kv.NodeID, size int64) []int {
	st, doubt, sharing := c.reports.answered[id], 0, 0
	switch {
	case !c.reports.isFit(id) && id != c.joining:
		doubt = 2
	case st != nil && c.reports.fill(id, c.comingBytes[id]+size) > fillMax:
		doubt = 1
	}
	for _, other := range s.Nodes {
		if at := c.reports.answered[other]; st != nil && at != nil && st.Zone != "" &&
			at.Zone == st.Zone {
			sharing++
		}
	}
	if s.Tenant != nil { // their sizes differ far more than those of shards that split
		return []int{doubt, sharing, int(c.shareBytes[id] / copyBytes)}
	}
	return []int{doubt, sharing, c.held[id]}
}

// takeOver gives a node's replica of a shard to another, if it has one. See Map.Leave for the
// errors.
func (c *choice) takeOver(s *Shard, id kv.NodeID) error {
	// Without the leader's report, it may be the asking node that is cut off.
	down := !c.reports.reached[id] && c.reports.leaders[kv.SystemShard] != nil
	st := c.reports.leaders[s.ID]
	switch at := slices.Index(s.Nodes, id); {
	case at >= 0 && down && len(s.Nodes) == 1 && st == nil:
		return kv.Invalid("%s is down, and has the only copy of shard %d: start it first",
			c.m.NameOf(id), uint32(s.ID))
	case at >= 0 && c.m.System.Replicas == Everywhere && len(c.heirs(s, id)) > 0:
		s.Nodes = c.heirs(s, id)
		c.addCopy(s, c.m.copiedBytes(s, c.reports))
	case at >= 0:
		size := c.m.copiedBytes(s, c.reports) // perhaps only this node tells it
		s.Nodes = slices.Delete(slices.Clone(s.Nodes), at, at+1)
		added, candidates := c.addCopy(s, size), c.candidates(s)
		if !added && len(candidates) > 0 && (!down || len(s.Nodes) == 0) {
			return c.refuse(s, id, candidates)
		}
	case st == nil || !votesOn(st, id):
		return nil
	}
	if down {
		return nil
	}
	return c.checkRest(s, id)
}

// heirs returns the nodes of a shard without one that leaves, and without those that are down and
// have no vote yet. The shard would wait for them. Widen adds them again once they run.
func (c *choice) heirs(s *Shard, leaving kv.NodeID) []kv.NodeID {
	st := c.reports.leaders[s.ID]
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(id kv.NodeID) bool {
		return id == leaving || !c.reports.reached[id] && st != nil && !votesOn(st, id)
	})
}

// refuse returns why none of the candidates can take a node's replica.
func (c *choice) refuse(s *Shard, id kv.NodeID, candidates []kv.NodeID) error {
	if down := c.reports.DownOf(candidates); len(down) > 0 {
		return kv.Invalid("%s can't hand over shard %d while %s, which could take it, is down: "+
			"start or remove %[3]s first", c.m.NameOf(id), uint32(s.ID), c.m.NameOf(down[0]))
	}
	return kv.Because(kv.ErrNoSpace, "%s can't hand over shard %d: there is no room for it on %s",
		c.m.NameOf(id), uint32(s.ID), c.m.NamesOf(candidates))
}

// checkRest checks that the leader of a shard will be able to remove a node's replica: the
// other nodes all get a vote, and most of them run.
func (c *choice) checkRest(s *Shard, id kv.NodeID) error {
	answers := func(id kv.NodeID) bool {
		return c.reports.Works(id, s.ID) && !slices.Contains(c.reports.hanging, id)
	}
	down, st := slices.DeleteFunc(slices.Clone(s.Nodes), answers), c.reports.leaders[s.ID]
	for _, other := range down {
		if 2*len(down) < len(s.Nodes) && (st == nil || votesOn(st, other)) {
			continue
		}
		if c.reports.reached[other] {
			return kv.Invalid("%s can't hand over shard %d while %s has a fault: miruvor status "+
				"names it and the remedy", c.m.NameOf(id), uint32(s.ID), c.m.NameOf(other))
		}
		return kv.Invalid("%s can't hand over shard %d while %s is down: start or remove "+
			"%[3]s first", c.m.NameOf(id), uint32(s.ID), c.m.NameOf(other))
	}
	return nil
}
