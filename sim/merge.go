package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// merge requests the merge of a shard into the one before it.
func (c *mapChanges) merge() {
	n := c.anybody()
	if !n.serves() || len(n.shards.Map().Shards) == 1 {
		return
	}
	shards := n.shards.Map().Shards
	s := shards[1+c.rng.IntN(len(shards)-1)]
	next, err := n.shards.Map().PlanMerge(s.Range.Start)
	if err != nil {
		return // one of the two is being split or merged
	}
	c.probe.struck(FaultMerge)
	n.note("merge", next.Version(), uint64(s.ID))
	c.trace.sayf("%v asks for the merge of %v into the shard before it", n.id, s.ID)
	n.ask(&next)
	if c.chance(0.3) {
		// Most merges take some milliseconds, and those that wait for a node take seconds.
		within := time.Millisecond << (3 + c.rng.IntN(10))
		c.after(c.between(0, within), func() { c.callOffMerge(n, s.Range.Start) })
	}
}

// callOffMerge has a node call off the merge at a key, if its map still plans one.
func (c *mapChanges) callOffMerge(n *node, at []byte) {
	if !n.serves() || c.healed {
		return
	}
	s := n.shards.Map().Locate(at)
	if s.Merge == nil || s.Merge.CalledOff {
		return
	}
	next, err := n.shards.Map().RequestBorder(s.Range.Start)
	if err != nil {
		c.failf("%v: call off the merge of %v: %v", n.id, s.ID, err)
		return
	}
	c.probe.struck(FaultMergeCalledOff)
	n.note("call off", next.Version(), uint64(s.ID))
	c.trace.sayf("%v calls off the merge of %v", n.id, s.ID)
	n.ask(&next)
}

// saveGiven saves the history of merged shards, before a thread moves it to the other
// shard.
func (c *observer) saveGiven(t *thread) {
	for _, s := range c.allShards() {
		r := t.worker.Replica(s.ID)
		if r == nil || !r.Descriptor().HasTaken() {
			continue
		}
		source := r.Descriptor().Merge.With
		h := c.root.savedHistoryOf(source)
		if h.upTo == kv.RevisionMax-1 {
			continue
		}
		if err := h.take(t.node.engine, source, kv.Range{}, kv.RevisionMax-1); err != nil {
			c.failf("%v %v: the last history: %v", t.node.id, source, err)
		}
	}
}

// unmerged reports whether all merges are finished: no replica of a merged shard runs
// any more.
func (c *mapChanges) unmerged() bool {
	if c.shards.PlansMerge() {
		return false
	}
	for _, g := range c.shards.System.Merged {
		if len(c.replicas(g.ID)) > 0 {
			return false
		}
	}
	return true
}

// checkMerged checks that no data is left of merged shards.
func (c *finalChecks) checkMerged() error {
	for _, g := range c.shards.System.Merged {
		for _, id := range c.order {
			for _, span := range keyspace.Spans(g.ID, kv.Range{End: []byte{}}) {
				it, err := c.nodes[id].engine.NewIter(span.Start, span.End)
				if err != nil {
					return err
				}
				left := it.First()
				key := fmt.Sprintf("%x", it.Key())
				if err := errors.Join(it.Error(), it.Close()); err != nil {
					return err
				}
				if left {
					return fmt.Errorf("%v still has data of %v, which was merged into %v: %s", id,
						g.ID, g.Into, key)
				}
			}
		}
	}
	return nil
}
