package verdict

import (
	"bytes"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Quorum is what the statuses prove of the replicas of one shard.
type Quorum struct {
	*placement.Shard
	// Holders are the nodes with a replica that votes or is about to. Voters are those whose
	// replica votes, and Sound the voters that could take over now. All three are nil if no leader
	// of the shard has answered.
	Holders, Voters, Sound []kv.NodeID
	// Doubt says why the shard may depend on other nodes than these, "" if it does not.
	Doubt string
}

// Spare returns how many more sound voters the shard has than a majority. It may be negative.
func (q *Quorum) Spare() int { return len(q.Sound) - majorityOf(len(q.Voters)) }

// judgeQuorums returns the quorum of each shard of the map.
func (v *Verdict) judgeQuorums() []Quorum {
	openMerges := v.shardMap.OpenMerges()
	quorums := []Quorum{v.judgeQuorum(&v.shardMap.System, false)}
	for s := range v.shardMap.DataShards {
		quorums = append(quorums, v.judgeQuorum(s, openMerges[s.ID] != 0))
	}
	return quorums
}

// judgeQuorum judges one shard. merging is true while it takes the keys of a merged shard.
func (v *Verdict) judgeQuorum(shard *placement.Shard, merging bool) Quorum {
	q, led := Quorum{Shard: shard}, v.reports.Led(shard.ID)
	if led == nil || v.isDeposed(led) {
		q.Doubt = "has no leader that answers"
		return q
	}
	for _, rep := range led.Replicas {
		q.Holders = append(q.Holders, rep.Node)
		if rep.Learner {
			continue
		}
		q.Voters = append(q.Voters, rep.Node)
		own := v.reports.ReplicaOn(rep.Node, shard.ID)
		lacksMerged := merging && own != nil && !bytes.Equal(own.End, led.End)
		if v.reports.IsSound(&rep, shard.ID) && !lacksMerged {
			q.Sound = append(q.Sound, rep.Node)
		}
	}
	switch leader := v.reports.StatusOf(led.Leader); {
	case q.Spare() < 0:
		q.Doubt = "has no majority that is up to date"
	case merging: // a replica may need the log of the merged shard, whose nodes nobody lists
		q.Doubt = "is finishing a merge"
	case !bytes.Equal(led.End, shard.Range.End): // the map lacks a shard, or an open merge
		q.Doubt = "is being split or merged"
	case led.Changing:
		q.Doubt = changingVoters
	case leader != nil && leader.MapVersion != 0 && leader.MapVersion < v.shardMap.Version():
		q.Doubt = "follows an old shard map"
	}
	return q
}

// changingVoters is a doubt because, after a crash, an election would need the former voters.
const changingVoters = "is changing its voters"

// isDeposed reports whether one of a leader's replicas knows of a later term.
func (v *Verdict) isDeposed(led *kv.ShardStatus) bool {
	return slices.ContainsFunc(led.Replicas, func(rep kv.ReplicaStatus) bool {
		own := v.reports.ReplicaOn(rep.Node, led.ID)
		return own != nil && own.Term > led.Term
	})
}

// leastSpare returns how many more nodes may fail, whichever they are, while all shards keep a
// majority of sound voters. It is 0 too if a shard has none.
func (v *Verdict) leastSpare() int {
	least := math.MaxInt
	for _, q := range v.Quorums {
		q.Sound = v.Faults.Linked(q.Sound) // the relay may be the node that fails
		least = min(least, q.Spare())
	}
	return max(least, 0)
}

// shardsThat returns the shards whose quorums pass a test, ascending.
func (v *Verdict) shardsThat(pass func(*Quorum) bool) (ids []kv.ShardID) {
	for i := range v.Quorums {
		if pass(&v.Quorums[i]) {
			ids = append(ids, v.Quorums[i].ID)
		}
	}
	slices.Sort(ids)
	return ids
}
