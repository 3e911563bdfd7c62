package placement

// incomingMax is how many small tenants a node gets at a time, as replicas or as leaders. Any other
// shard comes alone: more would only take the disk and the network from the clients.
const incomingMax = 32

// incomingCost returns how much of incomingMax the move of a shard takes, with so many bytes.
func incomingCost(s *Shard, bytes int64, hasLoad bool) int64 {
	if s.Tenant == nil || hasLoad {
		return incomingMax
	}
	return 1 + bytes/(copyBytes/incomingMax)
}

// incomingLimit returns incomingMax, or room for one move while nodes that run miss the heartbeats
// of many shards. Each move wakes a shard, and would add to their work.
func (r *Reports) incomingLimit() int64 {
	late := 0
	for _, st := range r.leaders {
		for _, rep := range st.Replicas {
			if rep.Silent && !rep.Learner && r.reached[rep.Node] {
				late++
			}
		}
	}
	if late > incomingMax {
		return 1
	}
	return incomingMax
}
