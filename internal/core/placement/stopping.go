package placement

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// MayStop returns nil if a node may stop for a restart. It returns kv.ErrUnfinished if a shard
// would lose its majority, and would keep it once other nodes are back. If all nodes that run
// are stopping, the cluster is being shut down, and each may stop.
func (f *Safety) MayStop(node kv.NodeID) error {
	allStop := true
	for id := range f.reports.reached {
		st := f.reports.answered[id]
		allStop = allStop && st != nil && st.Stopping
	}
	needing := f.shardsThat(func(s *shardSafety) bool { return f.needsRunning(s, node) })
	if allStop || len(needing) == 0 {
		return nil
	}
	return kv.Because(kv.ErrUnfinished, "%s would have no majority", f.m.nameShards(needing...))
}

func (f *Safety) needsRunning(s *shardSafety, node kv.NodeID) bool {
	voters, sound := s.voters, s.sound
	if len(voters) == 0 { // the leader may be the node that has just failed
		voters = s.Nodes
		sound = slices.DeleteFunc(slices.Clone(voters), func(id kv.NodeID) bool {
			st := f.reports.answered[id]
			return st == nil || st.Joining || !f.reports.works(id, s.ID)
		})
	}
	isNode := func(id kv.NodeID) bool { return id == node }
	sound = f.reports.found.Linked(slices.DeleteFunc(slices.Clone(sound), isNode))
	running, staying := 0, 0
	for _, id := range voters {
		if f.reports.reached[id] {
			running++
		}
		st := f.reports.answered[id]
		// Of two nodes that are stopping, the one with the higher ID goes first.
		if st != nil && slices.Contains(sound, id) && (!st.Stopping || id < node) {
			staying++
		}
	}
	majority, others := len(voters)/2+1, max(len(voters), len(s.Nodes))-1
	return slices.Contains(voters, node) && running >= majority && staying < min(majority, others)
}
