package verdict

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Self is what a node knows without asking another one. Its readiness depends on nothing else,
// since a probe must not wait for a node that hangs.
type Self struct {
	ID kv.NodeID
	// Faults are the findings of the node's health monitor.
	Faults health.Findings
	// Starting says what the node waits for before it opens its replicas. It counts if Map is nil.
	Starting string

	// Replicas has the status of the node's replicas.
	Replicas []kv.ShardStatus
	// MapConfirmed is true once the leader of the system shard has sent the node its map.
	MapConfirmed bool
	// Map must be read after Replicas and MapConfirmed, so that it is no older.
	Map *placement.Map
	// HasLeader is true if the node knows a leader of the system shard.
	HasLeader bool
	// HadAll is true if a Readiness since the start has had HasAll.
	HadAll bool
	// TenantsOverdue is true once the tenants have had time to elect leaders after the start.
	TenantsOverdue bool
	// IsNew reports whether a shard was split off, or a tenant added, a moment ago.
	IsNew func(kv.ShardID) bool

	// WasEmptied is true while shards may miss the replicas of a directory that the node has lost.
	// Lacking has those shards by Verdict.Lacking, and is nil until the other nodes have answered.
	WasEmptied bool
	Lacking    []kv.ShardID
	// IsWidening is true until all members of a new cluster have their replicas.
	IsWidening bool
	// IsUncompared is true until the replicas were compared with the others, where a start does so.
	IsUncompared bool
}

// Readiness is the verdict of a node on itself. Its status carries it to Judge.
type Readiness struct {
	// Waiting says what the node waits for, "" if it is ready.
	Waiting string
	// Joining is true if it waits for the data of a shard.
	Joining bool
	// HasAll is true if it waits for neither data nor leaders, by a current map.
	HasAll bool
}

// WaitingForComparison is what a node waits for if only IsUncompared keeps it unready.
const WaitingForComparison = "the comparison of its replicas with the others"

// JudgeSelf decides whether a node is ready. Load balancers then send it clients, and operators
// restart the next node.
func JudgeSelf(s *Self) Readiness {
	r := Readiness{Waiting: s.Starting, Joining: true}
	if s.Map != nil {
		r = s.judgeReplicas()
		r.Waiting = cmp.Or(r.Waiting, s.waitingForFormerShards())
	}
	switch {
	case r.Waiting != "":
	case s.IsWidening:
		r.Waiting = "all members of the new cluster to get their replicas"
	case s.IsUncompared:
		r.Waiting, r.Joining = WaitingForComparison, true
	}
	r.Waiting = cmp.Or(WaitingForFault(s.Faults, s.ID), r.Waiting)
	return r
}

// WaitingForFault returns what a node waits for if a fault makes it unready, and "" if none does.
func WaitingForFault(faults health.Findings, node kv.NodeID) string {
	if cause := faults.WhyUnready(node); cause != "" {
		return "the end of a fault: " + cause
	}
	return ""
}

// waitingForFormerShards returns what an emptied node waits for, "" for nothing. Until the shards
// that were moving away from it have their new replicas, the next restart could cost a quorum.
func (s *Self) waitingForFormerShards() string {
	switch {
	case !s.WasEmptied:
	case s.Lacking != nil:
		return "other nodes to complete the copies of " + ListShards(s.Lacking) +
			", which its former data directory may have had"
	case len(s.Map.ShardsOn(s.ID)) <= s.Map.DataShardCount(): // some are elsewhere
		return "the leaders of the shards on other nodes to answer"
	}
	return ""
}

// judgeReplicas lets the node wait for all replicas that a current map gives it. Once it has had
// them, it does not wait for additional ones: after the removal of a node, all others may get some
// at the same time.
func (s *Self) judgeReplicas() Readiness {
	here := make(map[kv.ShardID]*kv.ShardStatus, len(s.Replicas))
	for i := range s.Replicas {
		here[s.Replicas[i].ID] = &s.Replicas[i]
	}
	system := here[kv.SystemShard]
	isCurrent, hasKeys := s.MapConfirmed || system != nil && !system.Joining, false
	var incomplete, leaderless, noQuorum []kv.ShardID
	for _, id := range s.dueShards(here) {
		hasKeys = hasKeys || id != kv.SystemShard
		switch st, ok := here[id]; {
		case s.HadAll && (!ok || st.Joining || st.Leader == 0 && s.IsNew(id)):
		case ok && s.ignoresTenant(st):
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
	if len(reasons) == 0 && (!s.HasLeader || !isCurrent && !s.HadAll) {
		reasons = append(reasons, "an answer of the leader of shard 0, on another node")
	}
	// The list of shards does not show that a single shard of keys needs the system shard.
	if len(s.Map.Shards) == 1 && s.Map.Oracle() == kv.SystemShard &&
		(!s.HasLeader || slices.Contains(slices.Concat(leaderless, noQuorum), kv.SystemShard)) {
		reasons = append(reasons, "no key can be read or written without shard 0, the system "+
			"shard, which still gives the revisions after a merge")
	}
	return Readiness{
		Waiting: strings.Join(reasons, "; "), Joining: len(incomplete) > 0,
		HasAll: isCurrent && hasKeys && len(incomplete)+len(leaderless) == 0,
	}
}

// ignoresTenant reports whether a replica is of a tenant that is down, and the node does not wait
// for it. Load balancers would otherwise keep all other tenants from the node.
func (s *Self) ignoresTenant(st *kv.ShardStatus) bool {
	return st.ID.IsTenant() && (s.HadAll || s.TenantsOverdue) && st.Applied > 0 &&
		(st.Leader == 0 || silentMajority(st.Replicas))
}

// LacksReplicas reports whether the node has fewer replicas than the map gives it. With HadAll,
// new shards don't count.
func (s *Self) LacksReplicas() bool {
	due := s.Map.ShardsOn(s.ID)
	isNew := func(shard *placement.Shard) bool { return s.HadAll && s.IsNew(shard.ID) }
	return len(s.Replicas) < len(due) && len(s.Replicas) < len(slices.DeleteFunc(due, isNew))
}

// dueShards returns the shards of which the node should have a replica. Until HadAll, these include
// the children of splits that its replicas have made and the map has not finished.
func (s *Self) dueShards(here map[kv.ShardID]*kv.ShardStatus) (due []kv.ShardID) {
	for _, shard := range s.Map.ShardsOn(s.ID) {
		due = append(due, shard.ID)
		st := here[shard.ID]
		if !s.HadAll && shard.Split != nil && st != nil && bytes.Equal(st.End, shard.Split.At) {
			due = append(due, shard.Split.Child)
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
	return len(voters) > 0 && !HasMajority(voters, answers)
}

// ListShards names the first few of the shards that a node waits for.
func ListShards(shards []kv.ShardID) string { return kv.NameShards(shards, shardsNamedMax) }
