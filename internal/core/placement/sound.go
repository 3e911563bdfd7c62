package placement

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// These are the only rules for what a node or a replica can be trusted with. The planner and
// package verdict both use them, so the planner never relies on what status complains of.

// noteCorrupt records the nodes whose data is damaged, by the alarms that a node knows.
func (r *Reports) noteCorrupt(alarms []kv.Alarm) {
	for _, a := range alarms {
		if a.Kind == kv.AlarmCorrupt && !slices.Contains(r.corrupt, a.Node) {
			r.corrupt = append(r.corrupt, a.Node)
		}
	}
}

// Works reports whether a node runs, and neither a finding nor an alarm for damaged data speaks
// against its replica of a shard.
func (r *Reports) Works(node kv.NodeID, shard kv.ShardID) bool {
	return r.reached[node] && r.found.CountsForQuorum(node, shard) &&
		!slices.Contains(r.corrupt, node)
}

// IsSound reports whether a replica that its leader lists could take over now: it answers the
// leader, and its node works and confirms that it has the data. If the node could not be asked, the
// word of the leader counts.
func (r *Reports) IsSound(rep *kv.ReplicaStatus, shard kv.ShardID) bool {
	// A new leader takes a while to find a replica silent, so the findings count too.
	if rep.Silent || !r.Works(rep.Node, shard) {
		return false
	}
	if r.answered[rep.Node] == nil {
		return true
	}
	own := r.ReplicaOn(rep.Node, shard)
	return own != nil && !own.Joining && (own.Replica == 0 || own.Replica == rep.ID)
}

// isFit reports whether a node has answered, and may be given more work.
func (r *Reports) isFit(node kv.NodeID) bool {
	st := r.answered[node]
	return st != nil && !st.Storage.Slow && r.found.MayLead(node) &&
		!slices.Contains(r.corrupt, node)
}

// takesLeaders reports whether a node is fit, and does not avoid leading.
func (r *Reports) takesLeaders(node kv.NodeID) bool {
	return r.isFit(node) && !r.avoidsLeading(node)
}

// isSettled reports whether a shard has its replicas on the nodes of the map, and all
// of them vote and are sound. A shard that is being split is not settled.
func (r *Reports) isSettled(s *Shard) bool { return r.isSettledBut(s) }

// isSettledBut is isSettled, except that the replicas of some nodes need not be sound.
func (r *Reports) isSettledBut(s *Shard, nodes ...kv.NodeID) bool {
	isUnsound := func(rep kv.ReplicaStatus) bool {
		return !r.IsSound(&rep, s.ID) && !slices.Contains(nodes, rep.Node)
	}
	return r.isPlaced(s) && !slices.ContainsFunc(r.leaders[s.ID].Replicas, isUnsound)
}
