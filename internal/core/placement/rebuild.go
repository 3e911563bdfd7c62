package placement

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// MayRebuild returns nil if a node may start again without its data: in each of its shards, a
// majority of sound replicas on other nodes has all that their leader has committed. Otherwise it
// returns kv.ErrUnfinished with the reason.
//
// The node's map may be of another history. So the shards are those that the others report, and
// the map only adds those of which no other node would know.
func (r *Reports) MayRebuild(m *Map, node kv.NodeID) error {
	shards := []kv.ShardID{kv.SystemShard}
	for _, st := range r.answered {
		for i := range st.Shards {
			shards = append(shards, st.Shards[i].ID)
		}
	}
	answers := func(id kv.NodeID) bool { return r.answered[id] != nil }
	for _, s := range m.ShardsOn(node) {
		if !slices.ContainsFunc(s.Nodes, answers) {
			shards = append(shards, s.ID)
		}
	}
	slices.Sort(shards)
	shards = slices.DeleteFunc(slices.Compact(shards), func(id kv.ShardID) bool {
		return r.commitsWithout(r.leaders[id], node)
	})
	if len(shards) == 0 {
		return nil
	}
	return kv.Because(kv.ErrUnfinished, "the other nodes have no majority of %s",
		m.nameShards(shards...))
}

// commitsWithout takes the status of a leader, which may be nil.
func (r *Reports) commitsWithout(led *kv.ShardStatus, node kv.NodeID) bool {
	if led == nil || led.Joining || led.Changing {
		return false
	}
	voters, agree := 0, 0
	for _, rep := range led.Replicas {
		if rep.Learner {
			continue
		}
		if voters++; rep.Node != node && r.answered[rep.Node] != nil &&
			r.works(rep.Node, led.ID) && !rep.Silent && rep.Match >= led.Commit {
			agree++
		}
	}
	return 2*agree > voters
}
