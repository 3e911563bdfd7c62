package sim

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
)

// mayEnd reports whether the process may end: always, unless its data is lost with it
// (Config.Memory). Then each shard must keep a majority of its voters, by the members
// that any of its replicas knows. A node that is about to stop counts as down, and a
// learner that is down counts as a voter, since its promotion may be under way.
func (n *node) mayEnd() bool {
	if !n.c.cfg.Memory {
		return true
	}
	if n.c.shards.PlansMerge() || n.isNeededForBirth() {
		return false
	}
	for _, s := range n.c.allShards() {
		for _, r := range n.c.replicas(s.ID) {
			d := r.Descriptor()
			// A removal may be under way, after which only the assigned nodes count.
			stay := slices.DeleteFunc(slices.Clone(d.Replicas), func(rep placement.Replica) bool {
				return !slices.Contains(d.Nodes, rep.Node)
			})
			if !n.leavesMajority(d.Replicas) || !n.leavesMajority(stay) {
				return false
			}
		}
	}
	return true
}

// leavesMajority reports whether most voters among some replicas run without this node.
func (n *node) leavesMajority(replicas []placement.Replica) bool {
	voters, left := 0, 0
	for _, rep := range replicas {
		other := n.c.nodes[rep.Node]
		there := other != n && other.has(rep)
		if !rep.Learner || !there {
			voters++
		}
		if !rep.Learner && there {
			left++
		}
	}
	return left > voters/2
}

// has reports whether the node runs with a replica's directory, and is not about to
// stop.
func (n *node) has(rep placement.Replica) bool {
	return n.serves() && !n.leaving &&
		rep.Incarnation == n.member.Identity().ReplicaIncarnation()
}
