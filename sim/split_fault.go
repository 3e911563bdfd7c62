package sim

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// splitFault is a fault around a split: mostly, a node or replica learns of the split
// late.
type splitFault uint8

const (
	// noSplitFault is a split without a fault.
	noSplitFault splitFault = iota
	// oldMap keeps a node from learning the map with the new shard.
	oldMap
	// untoldSplit keeps the system shard from learning that the split was made.
	// Meanwhile leases are revoked.
	untoldSplit
	// missedSplit keeps a replica from applying the split, while its node learns of the
	// new shard.
	missedSplit
	// membersToo changes the shard's members while its leader can't commit the split.
	membersToo
	// lateRevisions delays the revisions of the leader's reads until the new shard has
	// writes.
	lateRevisions
	splitFaultKinds
)

const (
	// splitFaultMax is how long a fault waits for its split, afterSplitMax how long it
	// lasts after that.
	splitFaultMax = 4 * time.Second
	afterSplitMax = 1200 * time.Millisecond
	// lateRevisionMax is less than the time after which the oracle's clients retry.
	lateRevisionMax = 250 * time.Millisecond
)

// splitNews has the network's faults around splits. It drops maps with the shard untold
// on their way to the system shard, and all maps to the node outdated, and delays the
// requests of the node late for the current revision.
type splitNews struct {
	untold         kv.ShardID
	outdated, late kv.NodeID
}

// disturb starts a fault around a split that is being requested.
func (c *splitFaults) disturb(f splitFault, s *placement.Shard) {
	leader := c.leader(s.ID)
	if f == noSplitFault || leader == nil || len(s.Nodes) < 3 {
		return
	}
	c.trace.sayf("the split of %v goes with fault %d", s.ID, f)
	lasts, news := c.between(0, afterSplitMax), &c.network.splitNews
	child := s.Split.Child
	switch f {
	case oldMap:
		c.whenMade(s, c.now+Time(splitFaultMax), func() { c.outdate(s, lasts) })
	case untoldSplit:
		news.untold = child
		c.untilSplit(child, 0, func() { c.revokeSome(5) })
		c.untilSplit(child, lasts, func() { news.untold = 0 })
	case missedSplit:
		if n := s.Nodes[c.rng.IntN(len(s.Nodes))]; n != leader.Leader() {
			c.untilSplit(child, lasts, c.network.keepApart(s.ID, n))
		}
	case membersToo:
		// If it took longer, the others would elect a leader.
		c.after(c.between(400*time.Millisecond, time.Second),
			c.network.keepApart(s.ID, leader.Leader()))
	case lateRevisions:
		n := c.nodes[leader.Leader()]
		news.late = n.id
		c.readAhead(s, n, 50)
		c.untilSplit(child, 0, func() { c.putBeside(s, n, 20) })
		c.untilSplit(child, lasts, func() { news.late = 0 })
	}
}

// untilSplit calls do some time after the new shard has a replica, or after
// splitFaultMax.
func (c *splitFaults) untilSplit(child kv.ShardID, lasts time.Duration, do func()) {
	end := c.now + Time(splitFaultMax)
	var look func()
	look = func() {
		switch {
		case c.now >= end || c.healed:
			do()
		case len(c.replicas(child)) > 0:
			c.after(lasts, do)
		default:
			c.after(5*time.Millisecond, look)
		}
	}
	look()
}

// whenMade calls do as soon as a replica has applied a split, unless that takes too
// long.
func (c *splitFaults) whenMade(s *placement.Shard, end Time, do func()) {
	for _, r := range c.replicas(s.ID) {
		if bytes.Equal(r.Descriptor().End, s.Split.At) {
			do()
			return
		}
	}
	if c.now < end && !c.healed {
		c.after(time.Millisecond, func() { c.whenMade(s, end, do) })
	}
}

// outdate keeps a node from learning of a split that was just made, while others put
// keys on both sides of it.
func (c *splitFaults) outdate(s *placement.Shard, lasts time.Duration) {
	n := c.bystander()
	if n == nil || c.healed {
		return
	}
	c.after(min(lasts/2, 100*time.Millisecond), func() { c.putBeside(s, n, 6) })
	c.network.withholdMaps(n.id, lasts)
}

// withholdMaps keeps a node from learning newer maps for a while.
func (n *network) withholdMaps(id kv.NodeID, d time.Duration) {
	mend := n.keepApart(kv.SystemShard, id)
	n.outdated = id
	n.c.after(d, func() { n.outdated = 0; mend() })
}

// bystander returns a node that does not lead the system shard, nil if there is none.
// It prefers one with watches.
func (c *splitFaults) bystander() *node {
	sys := c.leader(kv.SystemShard)
	list := slices.DeleteFunc(slices.Clone(c.order), func(id kv.NodeID) bool {
		return sys != nil && id == sys.Leader()
	})
	for _, w := range c.root.watchers {
		if w.audience != nil && slices.Contains(list, w.audience.hub.node.id) {
			return w.audience.hub.node
		}
	}
	if len(list) == 0 {
		return nil
	}
	return c.nodes[list[c.rng.IntN(len(list))]]
}

// askBeside sends a node an operation of an additional client, if the node serves.
func (c *splitFaults) askBeside(n *node, op *Op, then func()) {
	if c.healed || !n.serves() {
		return
	}
	op.ID, op.Client, op.Node, op.then = c.root.nextOp(), len(c.root.clients)+400, n.id, then
	c.root.name(op)
	c.root.ask(n, op)
}

// readAhead makes a node read all keys of a new shard again and again until that has a
// replica, at most times times.
func (c *splitFaults) readAhead(s *placement.Shard, n *node, times int) {
	if times == 0 || len(c.replicas(s.Split.Child)) > 0 {
		return
	}
	c.askBeside(n, &Op{Range: &kv.RangeRequest{Range: s.Split.Keys(s.Range)}}, func() {})
	c.after(20*time.Millisecond, func() { c.readAhead(s, n, times-1) })
}

// putBeside puts keys of a shard one after the other through any node except one: in
// turns a key of the new shard and one of the old.
func (c *splitFaults) putBeside(s *placement.Shard, not *node, times int) {
	others := slices.DeleteFunc(slices.Clone(c.order), func(id kv.NodeID) bool {
		return id == not.id
	})
	if len(others) == 0 {
		return // they are lost
	}
	n := c.nodes[others[c.rng.IntN(len(others))]]
	list := slices.DeleteFunc(slices.Clone(c.root.keys.all), func(key []byte) bool {
		isNew := s.Split.Keys(s.Range).Contains(key)
		return !s.Range.Contains(key) || isNew != (times%2 == 0)
	})
	if times == 0 || len(list) == 0 {
		return
	}
	put := &kv.PutRequest{Key: list[c.rng.IntN(len(list))]}
	c.askBeside(n, single(kv.Op{Put: put}), func() { c.putBeside(s, not, times-1) })
}

// revokeSome revokes leases that are alive, up to max of them.
func (c *splitFaults) revokeSome(max int) {
	for _, id := range slices.Sorted(maps.Keys(c.root.history.Leases)) {
		if c.root.history.Leases[id].Dying == 0 && max > 0 {
			max--
			c.askBeside(c.anybody(), leaseOp(wire.Lease{Op: wire.LeaseRevoke, ID: id}), func() {})
		}
	}
}

// keepApart drops all raft messages of a shard's replica until mend is called.
func (n *network) keepApart(shard kv.ShardID, node kv.NodeID) (mend func()) {
	n.apart[shard] = node
	return func() {
		if n.apart[shard] == node {
			delete(n.apart, shard)
		}
	}
}

// isUntold reports whether a message has news of a split that its receiver must not
// learn yet.
func (s *splitNews) isUntold(to kv.NodeID, m *wire.Message) bool {
	switch {
	case m.Response != nil && m.Response.Map != nil:
		return s.outdated == to
	case s.untold == 0 || m.Request == nil || !m.Request.Map.Once():
		return false
	}
	next, err := placement.DecodeMap(m.Request.Map.Next)
	return err == nil && next.Shard(s.untold) != nil
}

// delays reports whether to delay a message, which asks for the current revision.
func (s *splitNews) delays(from kv.NodeID, m *wire.Message) bool {
	return s.late == from && m.Request != nil && m.Request.Oracle != nil &&
		m.Request.Oracle.Count == 0
}
