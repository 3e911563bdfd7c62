package lifecycle

import (
	"bytes"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

// Readiness has the facts that decide whether a node with open replicas is ready.
type Readiness struct {
	Self kv.NodeID
	// Replicas has the status of the node's replicas.
	Replicas []kv.ShardStatus
	// MapConfirmed is true once the leader of the system shard has sent the node its map.
	MapConfirmed bool
	// Map must be read after Replicas and MapConfirmed, so that it is no older.
	Map *placement.Map
	// HasLeader is true if the node knows a leader of the system shard.
	HasLeader bool
	// HadAll is true if a Verdict since the start has had HasAll.
	HadAll bool
	// TenantsOverdue is true once the tenants have had time to elect leaders after the start.
	TenantsOverdue bool
	// IsNew reports whether a shard was split off, or a tenant added, a moment ago.
	IsNew func(kv.ShardID) bool
}

// Verdict is the result of Readiness.Check.
type Verdict struct {
	// Waiting says what the node waits for, "" if it is ready.
	Waiting string
	// Joining is true if it waits for the data of a shard.
	Joining bool
	// HasAll is true if it waits for neither data nor leaders, by a current map.
	HasAll bool
}

// Check decides whether the node is ready. Operators then restart the next node, so it waits for
// all replicas that a current map gives it. Once it has had them, it does not wait for additional
// ones: after the removal of a node, all others may get some at the same time.
func (r *Readiness) Check() Verdict {
	here := make(map[kv.ShardID]*kv.ShardStatus, len(r.Replicas))
	for i := range r.Replicas {
		here[r.Replicas[i].ID] = &r.Replicas[i]
	}
	system := here[kv.SystemShard]
	isCurrent, hasKeys := r.MapConfirmed || system != nil && !system.Joining, false
	var incomplete, leaderless, noQuorum []kv.ShardID
	for _, id := range r.dueShards(here) {
		hasKeys = hasKeys || id != kv.SystemShard
		switch st, ok := here[id]; {
		case r.HadAll && (!ok || st.Joining || st.Leader == 0 && r.IsNew(id)):
		case ok && r.ignoresTenant(st):
		case ok && st.Leader == 0:
			leaderless = append(leaderless, id)
		case !ok || st.Joining:
			incomplete = append(incomplete, id)
		case silentMajority(st.Replicas):
			noQuorum = append(noQuorum, id)
		}
	}
	var reasons []string
	add := func(what string, shards []kv.ShardID) {
		if len(shards) > 0 {
			reasons = append(reasons, what+" "+ListShards(shards))
		}
	}
	add("the other nodes to send it the data of", incomplete)
	add("leaders of", leaderless)
	add("a majority of the nodes of", noQuorum)
	if len(reasons) == 0 && (!r.HasLeader || !isCurrent && !r.HadAll) {
		reasons = append(reasons, "an answer of the leader of shard 0, on another node")
	}
	// The list of shards does not show that a single shard of keys needs the system shard.
	if len(r.Map.Shards) == 1 && r.Map.Oracle() == kv.SystemShard &&
		(!r.HasLeader || slices.Contains(slices.Concat(leaderless, noQuorum), kv.SystemShard)) {
		reasons = append(reasons, "no key can be read or written without shard 0, the system "+
			"shard, which still gives the revisions after a merge")
	}
	return Verdict{
		Waiting: strings.Join(reasons, "; "), Joining: len(incomplete) > 0,
		HasAll: isCurrent && hasKeys && len(incomplete)+len(leaderless) == 0,
	}
}

// ignoresTenant reports whether a replica is of a tenant that is down, and the node does not wait
// for it. Load balancers would otherwise keep all other tenants from the node.
func (r *Readiness) ignoresTenant(st *kv.ShardStatus) bool {
	return st.ID.IsTenant() && (r.HadAll || r.TenantsOverdue) && st.Applied > 0 &&
		(st.Leader == 0 || silentMajority(st.Replicas))
}

// LacksReplicas reports whether the node has fewer replicas than the map gives it. With HadAll,
// new shards don't count.
func (r *Readiness) LacksReplicas() bool {
	due := r.Map.ShardsOn(r.Self)
	isNew := func(s *placement.Shard) bool { return r.HadAll && r.IsNew(s.ID) }
	return len(r.Replicas) < len(due) && len(r.Replicas) < len(slices.DeleteFunc(due, isNew))
}

// dueShards returns the shards of which the node should have a replica. Until HadAll, these include
// the children of splits that its replicas have made and the map has not finished.
func (r *Readiness) dueShards(here map[kv.ShardID]*kv.ShardStatus) (due []kv.ShardID) {
	for _, s := range r.Map.ShardsOn(r.Self) {
		due = append(due, s.ID)
		st := here[s.ID]
		if !r.HadAll && s.Split != nil && st != nil && bytes.Equal(st.End, s.Split.At) {
			due = append(due, s.Split.Child)
		}
	}
	return due
}

// silentMajority reports whether so many voters are silent that their leader, which made the list,
// can't commit.
func silentMajority(replicas []kv.ReplicaStatus) bool {
	isLearner := func(r kv.ReplicaStatus) bool { return r.Learner }
	answers := func(r kv.ReplicaStatus) bool { return !r.Silent }
	voters := slices.DeleteFunc(slices.Clone(replicas), isLearner)
	return len(voters) > 0 && !verdict.HasMajority(voters, answers)
}

// shardsNamedMax is the maximum number of shards that a message names.
const shardsNamedMax = 8

// ListShards names the first few of the shards that a node waits for.
func ListShards(shards []kv.ShardID) string { return kv.NameShards(shards, shardsNamedMax) }
