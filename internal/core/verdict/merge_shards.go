package verdict

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// mergeShards returns each shard as its most reliable replica reports it, by ascending ID.
func (c *Summary) mergeShards(answers []kv.StatusAnswer, names map[kv.NodeID]string) []Shard {
	best := map[kv.ShardID]kv.ShardStatus{}
	commit := map[kv.ShardID]uint64{}
	reads := map[kv.ShardID]int64{} // followers serve some
	// A follower may have applied a split or a merge before its leader.
	furthest := map[kv.ShardID]kv.ShardStatus{}
	for _, a := range answers {
		for _, s := range a.Status.Shards {
			s = c.withoutFormerLeader(answers, s)
			if known, ok := best[s.ID]; !ok || isMoreReliable(&s, &known) {
				best[s.ID] = s
			}
			if known, ok := furthest[s.ID]; !ok || s.Applied > known.Applied {
				furthest[s.ID] = s
			}
			commit[s.ID] = max(commit[s.ID], s.Commit)
			reads[s.ID] += s.Traffic.Reads
		}
	}
	var reported []kv.ShardStatus
	for id, s := range best {
		if later := furthest[id]; later.Applied > s.Applied {
			s.Start, s.End = later.Start, later.End
		}
		reported = append(reported, s)
	}
	shards := []Shard{}
	for _, s := range withoutOverlaps(reported) {
		shard := Shard{LeaderName: names[s.Leader], Unconfirmed: s.Replicas == nil}
		shard.Replicas = replicasOf(answers, &s, commit[s.ID], names)
		s.Replicas, s.Traffic.Reads = nil, reads[s.ID]
		shard.Shard = kvjson.NewStatus(kv.Status{Shards: []kv.ShardStatus{s}}).Shards[0]
		shards = append(shards, shard)
	}
	slices.SortFunc(shards, func(a, b Shard) int { return cmp.Compare(a.ID, b.ID) })
	return shards
}

// isMoreReliable reports whether a is more reliable than b. It prefers, in order: a later
// term, the leader's own status, one that names a leader, a complete replica's, and a
// higher commit index.
func isMoreReliable(a, b *kv.ShardStatus) bool {
	switch {
	case a.Term != b.Term:
		return a.Term > b.Term
	case (a.Replicas != nil) != (b.Replicas != nil):
		return a.Replicas != nil
	case (a.Leader != 0) != (b.Leader != 0):
		return a.Leader != 0
	case a.Joining != b.Joining:
		return b.Joining
	}
	return a.Commit > b.Commit
}

// replicasOf returns the replicas of s: the leader's list or, without one, the replicas
// of the nodes that answered, and then the others that the map names.
func replicasOf(
	answers []kv.StatusAnswer, s *kv.ShardStatus, commit uint64, names map[kv.NodeID]string,
) []Replica {
	list := []Replica{}
	if s.Replicas != nil {
		for _, r := range s.Replicas {
			lag := r.Lag
			switch {
			case r.Node == s.Leader:
				lag = 0 // it has the entries that it is still syncing
			case r.Match == 0 && lag > 0:
				lag = ownLag(answers, r.Node, s.ID, commit)
			}
			list = append(list, Replica{r.Node, names[r.Node], r.Learner, lag, r.Silent})
		}
		return list
	}
	for _, a := range answers {
		if node, own := a.Status.Node, a.Status.Shard(s.ID); own != nil {
			list = append(list, Replica{node, names[node], false, lagOf(own, commit), false})
		}
	}
	for _, node := range s.Nodes {
		if !slices.ContainsFunc(list, func(r Replica) bool { return r.Node == node }) {
			// A leader that could not be asked may well hear from it.
			list = append(list, Replica{Node: node, NodeName: names[node], Silent: s.Leader == 0})
		}
	}
	return list
}

// ownLag returns a replica's lag by the answer of its node, 0 if there is none. Its leader does
// not know it before the replica has answered in this term.
func ownLag(answers []kv.StatusAnswer, node kv.NodeID, shard kv.ShardID, commit uint64) uint64 {
	a := answerOf(answers, node)
	if a == nil {
		return 0
	}
	if own := a.Status.Shard(shard); own != nil {
		return lagOf(own, commit)
	}
	return commit
}

func lagOf(own *kv.ShardStatus, commit uint64) uint64 { return commit - min(own.Applied, commit) }

// answerOf returns the answer of a node, nil if it has given none.
func answerOf(answers []kv.StatusAnswer, node kv.NodeID) *kv.StatusAnswer {
	for i := range answers {
		if a := &answers[i]; a.Err == nil && a.Status.Node == node {
			return a
		}
	}
	return nil
}
