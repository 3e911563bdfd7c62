package overview

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// withoutFormerLeader clears s.Leader if that node is down or reports that it no longer
// leads. A learner never campaigns, so it would name its last leader forever.
func (t *View) withoutFormerLeader(answers []Answer, s kv.ShardStatus) kv.ShardStatus {
	if s.Leader == 0 || s.Replicas != nil {
		return s
	}
	if v := answerOf(answers, s.Leader); v != nil {
		if own := v.Shard(s.ID); own != nil && own.Term >= s.Term && own.Leader != s.Leader {
			s.Leader = 0
		}
	} else if n := t.Node(s.Leader); n != nil && n.Condition == StateDown {
		s.Leader = 0
	}
	return s
}

// lacksMajority reports whether s has lost its quorum. Without a leader the voters are
// unknown, so only complete replicas count.
func (s *Shard) lacksMajority(answers []Answer) bool {
	if s.Leader != 0 {
		return !s.hasMajority()
	}
	complete, silent := 0, false
	for _, r := range s.Replicas {
		silent = silent || r.Silent
		if v := answerOf(answers, r.Node); v != nil {
			if own := v.Shard(s.ID); own != nil && !own.Joining {
				complete++
			}
		}
	}
	return silent && complete <= len(s.Replicas)/2
}

// isElecting reports whether nothing but an election is missing: all shards are known,
// and enough of their replicas answer.
func (t *View) isElecting() bool {
	return t.IsWhole() && !slices.ContainsFunc(t.Shards, func(s Shard) bool {
		return s.NoMajority || s.Leader == 0 && s.Nodes == nil // earlier versions name no nodes
	})
}

// hasReplicaQuorum reports whether all shards are known, and each has a majority of its
// replicas on nodes that are not joining.
func (t *View) hasReplicaQuorum() bool {
	return t.IsWhole() && !slices.ContainsFunc(t.Shards, func(s Shard) bool {
		complete := 0
		for _, r := range s.Replicas {
			if n := t.Node(r.Node); n != nil && n.Condition != StateJoining {
				complete++
			}
		}
		return complete <= len(s.Replicas)/2 || s.Unconfirmed && s.Nodes == nil
	})
}

// shardsThatNeed returns the shards without a quorum that have a replica on a node.
func (t *View) shardsThatNeed(node kv.NodeID) []kv.ShardID {
	var ids []kv.ShardID
	for i := range t.Shards {
		if s := &t.Shards[i]; s.NoMajority && s.IsOn(node) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// needsRecovery reports whether starting nodes can't give s a quorum: all of its nodes
// that are down, or half of all its nodes, were declared lost by a recovery.
func (t *View) needsRecovery(s *Shard) bool {
	down, lost := 0, 0
	for _, r := range s.Replicas {
		if n := t.Node(r.Node); n != nil && n.Condition == StateDown {
			if down++; n.DeclaredLost {
				lost++
			}
		}
	}
	return lost > 0 && (lost == down || 2*lost >= len(s.Replicas))
}

// haveNoMajority formats the message that shards lack a quorum.
func (t *View) haveNoMajority(shards []kv.ShardID) string {
	if len(shards) == 1 {
		return t.nameShards(shards) + " has no majority"
	}
	return t.nameShards(shards) + " have no majority"
}

// MajorityAbsent names those of the shards that have too many voters on nodes that do not answer,
// and these nodes. It is "" if there are none. It does not wait for leaders to notice the loss.
func (t *View) MajorityAbsent(shards ...Shard) string {
	var ids []kv.ShardID
	var lacking []Shard
	for _, s := range shards {
		voters, absent := 0, 0
		for _, r := range s.Replicas {
			if r.Learner {
				continue
			}
			voters++
			if n := t.Node(r.Node); n != nil && n.State == StateUnreachable {
				absent++
			}
		}
		if absent > 0 && 2*absent >= voters {
			ids, lacking = append(ids, s.ID), append(lacking, s)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return t.Absent(0, lacking...) + ", so " + t.haveNoMajority(ids)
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
