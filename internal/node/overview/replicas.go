package overview

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// members returns the number of nodes that can hold replicas, and the names of the
// drained ones.
func (t *View) members() (usable int, drained []string) {
	for _, n := range t.Nodes {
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
func (t *View) CopiesToCome() string {
	usable, _ := t.members()
	var short []kv.ShardID
	for i := range t.Shards {
		if s := &t.Shards[i]; t.HasFewerCopies(s, min(t.Replicas, usable)) {
			short = append(short, s.ID)
		}
	}
	if len(short) == 0 {
		return ""
	}
	return "copies of " + t.nameShards(short) + " are still to be made"
}

// CopiesWanted returns the replication factor, capped at the number of nodes, so that a
// cluster of one or two nodes is not under-replicated.
func (t *View) CopiesWanted() int {
	usable, drained := t.members()
	return min(t.Replicas, usable+len(drained))
}

// HasFewerCopies reports whether a shard is known to have fewer voters than wanted.
func (t *View) HasFewerCopies(s *Shard, wanted int) bool {
	voters, _ := s.voters()
	return t.HasLeadersList(s) && voters < wanted
}

// IsWell reports whether a shard has a leader and all its replicas, and takes puts.
func (t *View) IsWell(s *Shard, wanted int) bool {
	lacks := func(r Replica) bool { return r.Learner || r.Silent || r.Lag >= BehindMin }
	return s.Leader != 0 && !s.NoSpace && !slices.ContainsFunc(s.Replicas, lacks) &&
		!t.HasFewerCopies(s, wanted)
}

// diagnoseUnderReplication reports under-replicated shards.
func (t *View) diagnoseUnderReplication() {
	usable, drained := t.members()
	wanted := t.CopiesWanted()
	var short []kv.ShardID
	fewest := wanted
	for i := range t.Shards {
		s := &t.Shards[i]
		if voters, _ := s.voters(); t.HasFewerCopies(s, wanted) {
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
	t.report("too few copies of %s: %d instead of %d%s", t.nameShards(short), fewest, wanted, risk)
	if usable < wanted {
		t.advise(fmt.Sprintf("No other node can take the copies of %s. Add one, or run "+
			"miruvor node drain %s --undo.", strings.Join(drained, ", "), drained[0]))
		return
	}
	advice := "They are added by themselves, one at a time on each node that runs and has room."
	if t.countNodes(StateDown) > 0 {
		advice += " If that does not begin, replace the nodes that are down."
	}
	t.advise(advice)
}

// warnOfTwoNodes warns of a cluster of two nodes in which a shard needs both.
func (t *View) warnOfTwoNodes() {
	usable, _ := t.members()
	needsBoth := slices.ContainsFunc(t.Shards, func(s Shard) bool {
		voters, _ := s.voters()
		return voters == 2
	})
	if t.Serves && t.startedNodes() == 2 && usable == 2 && needsBoth {
		t.Warnings = append(t.Warnings, "the cluster has two nodes, and neither may fail: a "+
			"majority of two is both. Add a third node.")
	}
}

// diagnoseUnproved reports shards of three voters that survive no failure, if nothing else says
// why. A new replica gets its vote before it has applied the log.
func (t *View) diagnoseUnproved() {
	hasFew := slices.ContainsFunc(t.Shards, func(s Shard) bool {
		voters, _ := s.voters()
		return voters < 3
	})
	if len(t.Troubles) == 0 && t.Survives == 0 && t.IsWhole() && !hasFew {
		t.report("not all copies are known to be up to date, so no node may fail")
		t.advise("They catch up by themselves. Stop no node until then.")
	}
}
