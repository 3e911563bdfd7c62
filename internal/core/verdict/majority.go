package verdict

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// IsMajority reports whether count voters are a majority of all.
func IsMajority(count, all int) bool { return count >= majorityOf(all) }

// majorityOf returns the least number of voters that are a majority of all.
func majorityOf(all int) int { return all/2 + 1 }

// HasMajority reports whether the voters that count are a majority of all voters. It is for callers
// that have their own evidence, and can't ask the other nodes for their status.
func HasMajority[Voter any](voters []Voter, counts func(Voter) bool) bool {
	return IsMajority(count(voters, counts), len(voters))
}

// count returns the number of items that pass a test.
func count[T any](items []T, passes func(T) bool) (n int) {
	for _, item := range items {
		if passes(item) {
			n++
		}
	}
	return n
}

// withoutFormerLeader clears s.Leader if that node is down or reports that it no longer
// leads. A learner never campaigns, so it would name its last leader forever.
func (c *Summary) withoutFormerLeader(answers []kv.StatusAnswer, s kv.ShardStatus) kv.ShardStatus {
	if s.Leader == 0 || s.Replicas != nil {
		return s
	}
	if a := answerOf(answers, s.Leader); a != nil {
		if own := a.Status.Shard(s.ID); own != nil && own.Term >= s.Term && own.Leader != s.Leader {
			s.Leader = 0
		}
	} else if n := c.Node(s.Leader); n != nil && n.Condition == StateDown {
		s.Leader = 0
	}
	return s
}

// lacksMajority reports whether s has lost its quorum. Without a leader the voters are
// unknown, so only complete replicas count.
func (s *Shard) lacksMajority(answers []kv.StatusAnswer) bool {
	if s.Leader != 0 {
		return !s.hasMajority()
	}
	complete, silent := 0, false
	for _, r := range s.Replicas {
		silent = silent || r.Silent
		if a := answerOf(answers, r.Node); a != nil {
			if own := a.Status.Shard(s.ID); own != nil && !own.Joining {
				complete++
			}
		}
	}
	return silent && !IsMajority(complete, len(s.Replicas))
}

// isElecting reports whether nothing but an election is missing: all shards are known,
// and enough of their replicas answer.
func (c *Summary) isElecting() bool {
	return c.IsWhole() && !slices.ContainsFunc(c.Shards, func(s Shard) bool {
		return s.NoMajority || s.Leader == 0 && s.Nodes == nil // nobody knows its nodes
	})
}

// hasReplicaQuorum reports whether all shards are known, and each has a majority of its
// replicas on nodes that are not joining.
func (c *Summary) hasReplicaQuorum() bool {
	return c.IsWhole() && !slices.ContainsFunc(c.Shards, func(s Shard) bool {
		complete := 0
		for _, r := range s.Replicas {
			if n := c.Node(r.Node); n != nil && n.Condition != StateJoining {
				complete++
			}
		}
		return !IsMajority(complete, len(s.Replicas)) || s.Unconfirmed && s.Nodes == nil
	})
}

// shardsThatNeed returns the shards without a quorum that have a replica on a node.
func (c *Summary) shardsThatNeed(node kv.NodeID) []kv.ShardID {
	var ids []kv.ShardID
	for i := range c.Shards {
		if s := &c.Shards[i]; s.NoMajority && s.IsOn(node) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// needsRecovery reports whether starting nodes can't give s a quorum: all of its nodes
// that are down, or half of all its nodes, were declared lost by a recovery.
func (c *Summary) needsRecovery(s *Shard) bool {
	down, lost := 0, 0
	for _, r := range s.Replicas {
		if n := c.Node(r.Node); n != nil && n.Condition == StateDown {
			if down++; n.DeclaredLost {
				lost++
			}
		}
	}
	return lost > 0 && (lost == down || !IsMajority(len(s.Replicas)-lost, len(s.Replicas)))
}

// haveNoMajority formats the message that shards lack a quorum.
func (c *Summary) haveNoMajority(shards []kv.ShardID) string {
	if len(shards) == 1 {
		return c.nameShards(shards) + " has no majority"
	}
	return c.nameShards(shards) + " have no majority"
}

// MajorityAbsent names those of the shards that have too many voters on nodes that do not answer,
// and these nodes. It is "" if there are none. It does not wait for leaders to notice the loss.
func (c *Summary) MajorityAbsent(shards ...Shard) string {
	var ids []kv.ShardID
	var lacking []Shard
	for _, s := range shards {
		voters, absent := 0, 0
		for _, r := range s.Replicas {
			if r.Learner {
				continue
			}
			voters++
			if n := c.Node(r.Node); n != nil && n.State == StateUnreachable {
				absent++
			}
		}
		if absent > 0 && !IsMajority(voters-absent, voters) {
			ids, lacking = append(ids, s.ID), append(lacking, s)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return c.Absent(0, lacking...) + ", so " + c.haveNoMajority(ids)
}

// MayBeOld says why the list of shards may be out of date, "" if there is no reason.
func MayBeOld(shards []Shard) string {
	var ids []kv.ShardID
	for i := range shards {
		if s := &shards[i]; s.NoMajority && !s.ID.IsSystem() {
			ids = append(ids, s.ID)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return "this shard map may be old, and lack shards: the copies of " +
		kv.NameShards(ids, shardsNamedMax) + " that answer may have missed splits, merges and moves"
}
