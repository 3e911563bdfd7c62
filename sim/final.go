package sim

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// check tries all kinds of requests once more, then compares the replicas, and checks
// the history.
func (c *finalChecks) check() error {
	// The last requests compact again, which would hide that a replica missed a floor.
	c.runUntil("the floor to get around", 20*time.Second, c.swept)
	if err := checkEach(c.liveTenants(), (*tenant).lastRequests); err != nil {
		return err
	}
	if err := checkEach(c.tenants, (*tenant).checkEnded); err != nil {
		return err
	}
	c.runUntil("sweeps", 20*time.Second, c.swept)
	c.runUntil("all nodes to know of the alarms", 3*time.Second, c.alarmsKnown)
	c.runWhileGrowing("splits and sweeps", func() bool {
		return c.mapChanges.unsplit() && c.swept()
	})
	if err := c.checkLeftovers(); err != nil {
		return err
	}
	// This must be the last condition: afterwards nothing changes any more.
	c.runWhileGrowing("equal replicas", func() bool {
		return c.settled() && c.mapChanges.unsplit() && c.swept()
	})
	if c.cfg.Faults.Remap > 0 {
		c.mapChanges.storeMaps() // which is not in the raft log
	}
	for _, s := range c.allShards() {
		if err := c.sameReplicas(s); err != nil {
			return err
		}
	}
	if err := c.checkRemoved(); err != nil {
		return err
	}
	if err := c.checkMerged(); err != nil {
		return err
	}
	if err := c.checkLogs(); err != nil {
		return err
	}
	return checkEach(c.tenants, (*tenant).checkHistory)
}

// swept reports whether all tenants are swept, and measured.
func (c *finalChecks) swept() bool {
	return !slices.ContainsFunc(c.liveTenants(), func(t *tenant) bool {
		return !t.swept() || t.isMeasuring()
	})
}

// lastRequests tries all kinds of requests in a tenant.
func (c *tenant) lastRequests() error {
	for _, try := range []func() error{c.exceedQuota, c.lastQuestions, c.lastRefusals} {
		if err := try(); err != nil {
			return err
		}
	}
	c.lastResponses()
	return nil
}

// checkHistory checks the answers to a tenant's clients, and what its replicas hold.
func (c *tenant) checkHistory() error {
	h := &c.history
	h.Healed, h.Freezes = c.root.history.Healed, c.root.history.Freezes
	for _, s := range c.dataShards() {
		if err := c.collect(s); err != nil {
			return err
		}
	}
	h.Commits = c.saved.all()
	for _, s := range c.dataShards() {
		if err := c.checkSwept(c.engineOn(c.nodes[s.Nodes[0]]), s); err != nil {
			return err
		}
	}
	if err := cmp.Or(h.checkTasks(c.keys), c.checkSize()); err != nil {
		return err
	}
	if c.saved.applied > c.savedHistoryOf(c.id).upTo {
		return nil // it was removed amid a delete in parts, so no replica had that whole commit
	}
	return h.Check(c.isDense())
}

// isDense reports whether the revisions must have no gap. A new leader of the oracle leaves one, if
// there are several shards.
func (c *tenant) isDense() bool {
	terms := 0
	for t := range c.terms {
		if !t.shard.IsTenant() {
			terms++
		}
	}
	return c.id.IsTenant() || c.calm && terms == c.leaders ||
		c.cfg.Shape.Shards == 1 && !c.mapChanges.wasSplit()
}

// checkRemoved checks that nodes hold no data of shards without a replica there.
func (c *finalChecks) checkRemoved() error {
	shards := slices.Clone(c.allShards())
	for _, t := range c.tenants {
		if t.isRemoved() {
			shards = append(shards, placement.Shard{ID: t.id})
		}
	}
	for _, s := range shards {
		for _, id := range c.order {
			if slices.Contains(s.Nodes, id) {
				continue
			}
			left := false
			c.must(eachPair(c.nodes[id].engine, s, func(_, _ []byte) { left = true }))
			if left {
				return fmt.Errorf("%v still has data of %v, which is on %v", id, s.ID, s.Nodes)
			}
		}
	}
	return nil
}

// sameReplicas checks that a shard is byte for byte the same on all its nodes.
func (c *finalChecks) sameReplicas(s placement.Shard) error {
	var first uint64
	for i, id := range s.Nodes {
		n := c.nodes[id]
		sum, err := digest(n.engine, s)
		if err != nil {
			return err
		}
		if i == 0 {
			first = sum
		} else if sum != first {
			return fmt.Errorf("the replicas of %v differ on %v and %v:\n%s", s.ID, s.Nodes[0], id,
				difference(c.nodes[s.Nodes[0]].engine, n.engine, s))
		}
	}
	return nil
}

// collect checks the versions and the history of a shard, and saves its commits.
func (c *tenant) collect(s placement.Shard) error {
	if s.ID == kv.SystemShard {
		return nil
	}
	e := mvcc.ReaderOf(s.ID, c.nodes[s.Nodes[0]].engine)
	for problem, err := range mvcc.Check(e, s.ID, s.Range, c.floor()) {
		if err != nil {
			return err
		}
		return fmt.Errorf("%v: %v", s.ID, problem)
	}
	h := c.savedHistoryOf(s.ID)
	return h.take(e, s.ID, kv.Range{}, kv.RevisionMax-1)
}

// digest is a hash over all data of a shard in an engine.
func digest(r engine.Reader, s placement.Shard) (uint64, error) {
	h := fnv.New64a()
	err := eachPair(r, s, func(key, value []byte) {
		_, _ = h.Write(key)
		_, _ = h.Write([]byte{0xff, byte(len(value))})
		_, _ = h.Write(value)
	})
	return h.Sum64(), err
}

func eachPair(r engine.Reader, s placement.Shard, visit func(key, value []byte)) error {
	for _, span := range keyspace.Spans(s.ID, s.Range) {
		it, err := r.NewIter(span.Start, span.End)
		if err != nil {
			return err
		}
		for ok := it.First(); ok; ok = it.Next() {
			visit(it.Key(), it.Value())
		}
		if err := errors.Join(it.Error(), it.Close()); err != nil {
			return err
		}
	}
	return nil
}

// difference describes the first pairs in which two engines differ.
func difference(a, b engine.Reader, s placement.Shard) string {
	text, lines := "", 0
	report := func(where string, other engine.Reader) func(key, value []byte) {
		return func(key, value []byte) {
			found, err := other.Get(key)
			if (err != nil || !bytes.Equal(found, value)) && lines < 20 {
				text += fmt.Sprintf("%s %q = %q\n", where, key, value)
				lines++
			}
		}
	}
	if err := errors.Join(eachPair(a, s, report("here ", b)),
		eachPair(b, s, report("there", a))); err != nil {
		return err.Error()
	}
	return text
}

// runWhileGrowing runs until done. Each shard beyond those that there were gives it more time:
// the planner splits one at a time, and balances after each.
func (c *finalChecks) runWhileGrowing(what string, done func() bool) {
	for most := 0; most < len(c.shards.Shards); {
		most = len(c.shards.Shards)
		c.runUntil(what, 20*time.Second, func() bool {
			return done() || len(c.shards.Shards) > most
		})
	}
}
