package verdict

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// MayStop returns nil if a node may stop for a restart. It returns kv.ErrUnfinished if a shard
// would lose its majority, and would keep it once other nodes are back. If all nodes that run
// are stopping, the cluster is being shut down, and each may stop.
func (v *Verdict) MayStop(node kv.NodeID) error {
	keepsRunning := func(n Node) bool {
		st := v.reports.StatusOf(n.ID)
		return v.reports.Reaches(n.ID) && (st == nil || !st.Stopping)
	}
	needing := v.shardsThat(func(q *Quorum) bool { return v.needsRunning(q, node) })
	if len(needing) == 0 || !slices.ContainsFunc(v.Nodes, keepsRunning) {
		return nil
	}
	return kv.Because(kv.ErrUnfinished, "%s would have no majority",
		v.shardMap.NameShards(needing...))
}

// needsRunning reports whether a shard has a majority that runs, and loses it without a node.
func (v *Verdict) needsRunning(q *Quorum, node kv.NodeID) bool {
	voters, sound := q.Voters, q.Sound
	if len(voters) == 0 { // the leader may be the node that has just failed
		voters = q.Nodes
		sound = slices.DeleteFunc(slices.Clone(voters), func(id kv.NodeID) bool {
			st := v.reports.StatusOf(id)
			return st == nil || st.Joining || !v.reports.Works(id, q.ID)
		})
	}
	isNode := func(id kv.NodeID) bool { return id == node }
	sound = v.Faults.Linked(slices.DeleteFunc(slices.Clone(sound), isNode))
	staying := count(sound, func(id kv.NodeID) bool {
		// Of two nodes that are stopping, the one with the higher ID goes first.
		st := v.reports.StatusOf(id)
		return st != nil && (!st.Stopping || id < node)
	})
	// A shard of one or two nodes has no majority without one, however long that waits.
	others := max(len(voters), len(q.Nodes)) - 1
	return slices.Contains(voters, node) && HasMajority(voters, v.reports.Reaches) &&
		staying < min(majorityOf(len(voters)), others)
}
