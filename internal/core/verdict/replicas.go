package verdict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// members returns the number of nodes that can hold replicas, and the names of the
// drained ones.
func (c *Summary) members() (usable int, drained []string) {
	for _, n := range c.Nodes {
		switch {
		case n.Leaving, n.Learner, n.Condition == StateNotStarted:
		case n.Drained:
			drained = append(drained, n.Name)
		default:
			usable++
		}
	}
	return usable, drained
}

// CopiesToCome names the under-replicated shards that the undrained nodes can still
// repair, or returns "".
func (c *Summary) CopiesToCome() string {
	usable, _ := c.members()
	var short []kv.ShardID
	for i := range c.Shards {
		if s := &c.Shards[i]; c.HasFewerCopies(s, min(c.Replicas, usable)) {
			short = append(short, s.ID)
		}
	}
	if len(short) == 0 {
		return ""
	}
	return "copies of " + c.nameShards(short) + " are still to be made"
}

// CopiesWanted returns the replication factor, capped at the number of nodes, so that a
// cluster of one or two nodes is not under-replicated.
func (c *Summary) CopiesWanted() int {
	usable, drained := c.members()
	return min(c.Replicas, usable+len(drained))
}

// HasFewerCopies reports whether a shard is known to have fewer voters than wanted.
func (c *Summary) HasFewerCopies(s *Shard, wanted int) bool {
	voters, _ := s.voters()
	return c.HasLeadersList(s) && voters < wanted
}

// IsWell reports whether a shard has a leader and all its replicas, and takes puts.
func (c *Summary) IsWell(s *Shard, wanted int) bool {
	lacks := func(r Replica) bool { return r.Learner || r.Silent || r.Lag >= BehindMin }
	return s.Leader != 0 && !s.NoSpace && !slices.ContainsFunc(s.Replicas, lacks) &&
		!c.HasFewerCopies(s, wanted)
}

// findUnderReplication reports under-replicated shards.
func (v *Verdict) findUnderReplication() {
	usable, drained := v.members()
	wanted := v.CopiesWanted()
	var short []kv.ShardID
	fewest := wanted
	for i := range v.Shards {
		s := &v.Shards[i]
		if voters, _ := s.voters(); v.HasFewerCopies(s, wanted) {
			short, fewest = append(short, s.ID), min(fewest, voters)
		}
	}
	if len(short) == 0 {
		return
	}
	risk := ""
	if fewest <= 2 {
		risk = ", and none of them may fail"
	}
	v.report(CopiesMissing, 0,
		"too few copies of %s: %d instead of %d%s", v.nameShards(short), fewest, wanted, risk)
	if usable < wanted {
		v.advise(fmt.Sprintf("No other node can take the copies of %s. Add one, or run "+
			"miruvor node drain %s --undo.", strings.Join(drained, ", "), drained[0]))
		return
	}
	advice := "They are added by themselves, one at a time on each node that runs and has room."
	if v.countNodes(StateDown) > 0 {
		advice += " If that does not begin, replace the nodes that are down."
	}
	v.advise(advice)
}

// warnOfTwoNodes warns of a cluster of two nodes in which a shard needs both.
func (v *Verdict) warnOfTwoNodes() {
	usable, _ := v.members()
	needsBoth := slices.ContainsFunc(v.Shards, func(s Shard) bool {
		voters, _ := s.voters()
		return voters == 2
	})
	if v.Serves && v.startedNodes() == 2 && usable == 2 && needsBoth {
		v.notice(TwoNodes, 0, "the cluster has two nodes, and neither may fail: a majority of "+
			"two is both")
		v.advise("Add a third node.")
	}
}

// findUnproved reports shards of three voters that survive no failure, if nothing else says
// why. A new replica gets its vote before it has applied the log.
func (v *Verdict) findUnproved() {
	hasFew := slices.ContainsFunc(v.Shards, func(s Shard) bool {
		voters, _ := s.voters()
		return voters < 3
	})
	if !slices.ContainsFunc(v.Findings, IsTrouble) &&
		v.Survives == 0 && v.IsWhole() && !hasFew {
		v.report(ShardAtRisk, 0, "not all copies are known to be up to date, so no node may fail")
		v.advise("They catch up by themselves. Stop no node until then.")
	}
}
