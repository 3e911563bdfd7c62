package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// One in comparingSeeds compares its replicas all the time, in parts of a few pairs. One in
// changingSeeds also changes a value at its end.
const (
	comparingSeeds = 3
	changingSeeds  = 5 * comparingSeeds
)

func (c *cluster) comparing() replica.Comparing {
	switch {
	case c.driven != nil:
		return c.driven.options.Comparing
	case c.cfg.Seed%comparingSeeds != 0 || c.cfg.Mutant != 0: // its checker must find a mutant
		return replica.Comparing{}
	}
	return replica.Comparing{Interval: 300 * time.Millisecond, PartBytes: 2000 << (c.cfg.Seed % 4)}
}

// comparisonTruth is what the simulator knows of a node's data.
type comparisonTruth struct {
	// changed means that a value was changed. Otherwise no replica of a random run may differ.
	changed bool
	// setAside has the shard of each replica that the node has saved. With noRoom it can't.
	setAside []kv.ShardID
	noRoom   bool
}

// compare runs the jobs of a pass, and fails at a false alarm.
func (t *thread) compare(eff *worker.Effects) {
	n, c, cs := t.node, t.node.c, t.worker.Comparisons()
	later := func(call func(wire.Instant)) {
		n.whenRunning(c.between(0, 20*time.Millisecond), func() { t.post(input{call: call}) })
	}
	for _, job := range eff.Hashes {
		digest, _, err := job.Digest(job.View)
		c.must(errors.Join(err, job.View.Close()))
		later(func(now wire.Instant) { cs.Hashed(now, &job, &digest, 0) })
	}
	for _, job := range eff.Asides {
		c.must(job.View.Close())
		later(func(now wire.Instant) {
			n.flush()
			if cs.SetAside(now, &job, !n.noRoom); !n.noRoom {
				n.setAside = append(n.setAside, job.Shard)
			}
		})
	}
	if state := cs.State(); c.driven == nil && state.Mismatches > 0 && !c.hasChangedValue() {
		c.failf("%v has got different digests from sound replicas: %+v", n.id, state)
	} else if c.driven == nil && state.MapAhead && c.cfg.Faults.Remap == 0 { // that forges maps
		c.failf("%v takes its map for one of another history", n.id)
	}
}

func (c *cluster) hasChangedValue() bool {
	return slices.ContainsFunc(c.order, func(id kv.NodeID) bool { return c.nodes[id].changed })
}

// changeValue changes the newest value of the first key in a range of a shard, without the log. It
// reports whether there was one.
func (n *node) changeValue(shard kv.ShardID, keys kv.Range) bool {
	span := keyspace.StoredVersionSpan(shard, keys)
	it, err := n.engine.NewIter(span.Start, span.End)
	n.c.must(err)
	defer func() { n.c.must(it.Close()) }()
	if !it.First() || it.ValueBytes() == keyspace.TombstoneBytes {
		return false
	}
	b := n.engine.NewBatch()
	n.c.must(errors.Join(b.SetJoined(it.Key(), it.Value(), []byte{'0' + byte(n.id)}), b.Commit()))
	n.flush()
	n.changed = true
	return true
}

// checkRepair changes a value in one replica, and expects that this one alone is rebuilt, though
// any node may lose power meanwhile. It comes last, since clients could read the value.
func (c *finalChecks) checkRepair() error {
	if c.cfg.Seed%changingSeeds != 0 || c.comparing().Interval == 0 || c.cfg.plans() {
		return nil // a planner might move the replica away first
	}
	s := c.allShards()[1+c.rng.IntN(len(c.allShards())-1)]
	odd := c.nodes[s.Nodes[c.rng.IntN(len(s.Nodes))]]
	if len(s.Nodes) < 3 || !odd.changeValue(s.ID, s.Range) {
		return nil
	}
	c.trace.sayf("a value of %v changes on %v", s.ID, odd.id)
	if c.runFor(c.between(0, 3*time.Second)); !c.cfg.Memory {
		c.anybody().reboot(0)
	}
	c.runUntil("the changed replica to be set aside", 30*time.Second, func() bool {
		return len(odd.setAside) > 0
	})
	c.runUntil("its rebuild", time.Minute, func() bool { return c.isRebuilt(s) })
	for _, id := range c.order {
		if n := c.nodes[id]; n != odd && len(n.setAside) > 0 {
			return fmt.Errorf("%v has set aside %v, but %v differs", id, n.setAside, odd.id)
		}
	}
	return c.sameReplicas(s)
}

func (c *finalChecks) isRebuilt(s placement.Shard) bool {
	return c.settled() && c.swept() && !slices.ContainsFunc(c.replicas(s.ID),
		func(r *replica.Replica) bool { return r.Quarantine().On() })
}

// ChangeValue silently appends the node's number to the value of a key in its engine.
func (n *Node) ChangeValue(shard kv.ShardID, key string) {
	if !n.n.changeValue(shard, kv.PointRange([]byte(key))) {
		n.driven.Failf("%v has no value of %q", n.ID, key)
	}
}

// SetAside returns the shard of each replica that the node has set aside.
func (n *Node) SetAside() []kv.ShardID { return n.n.setAside }

// RefuseAside makes the node fail to set replicas aside, until it is called with false.
func (n *Node) RefuseAside(refuse bool) { n.n.noRoom = refuse }
