package placement

import "github.com/miruvor/miruvor/internal/kv"

// shares has what each node carries of all copies, or of all leaders.
//
// A shard moves only if that reduces the sum of the squares of all shares, sizes and
// loads together. So the moves come to an end. A busy shard may go to a node that stores
// more, which then gives up others.
type shares struct {
	nodes  map[kv.NodeID]weight
	shards map[kv.ShardID]weight
	total  weight
	// slack is by how much more than a shard's weight the shares of two nodes must differ
	// before the shard moves.
	slack weight
	// anyPair allows moves between two nodes on the same side of the average.
	anyPair bool
}

// weight is a size and a load, in the same unit.
type weight struct{ size, load float64 }

func (w weight) plus(o weight) weight  { return weight{w.size + o.size, w.load + o.load} }
func (w weight) minus(o weight) weight { return weight{w.size - o.size, w.load - o.load} }

const (
	// A copy counts with its bytes plus copyBytes, so that nodes with about equally many
	// bytes also get equally many copies.
	copyBytes = 64 << 20
	// The slack is a twentieth of the average node's bytes, and a quarter of its load, which
	// varies more.
	slackPart     = 20
	loadSlackPart = 4
	// A copy of a shard that is busy with writes counts as much as busyBytes, and the
	// leader of a busy shard as much as busyLeaders idle ones.
	busyBytes   = 8 << 30
	busyLeaders = 16
)

// copyShares returns the shares of copies: their bytes, and the writes that each has to
// apply. It ignores the system shard, which is small.
func copyShares(m *Map, r *Reports, l *loads) shares {
	s := shares{nodes: map[kv.NodeID]weight{}, shards: map[kv.ShardID]weight{}}
	for _, n := range m.Nodes {
		if n.State == NodeMember && r.answered[n.ID] != nil {
			s.nodes[n.ID] = weight{}
		}
	}
	stored := int64(0)
	for i := range m.Shards {
		shard := &m.Shards[i]
		size := r.bytes[shard.ID]
		s.add(shard.ID, shard.Nodes, weight{float64(size + copyBytes), busyBytes * l.writes(shard)})
		stored += size * int64(len(shard.Nodes))
	}
	count := float64(max(1, len(s.nodes)))
	s.slack.size = max(copyBytes/2, float64(stored)/count/slackPart)
	s.slack.load = s.total.load / count / loadSlackPart
	return s
}

// leaderShares returns the shares of preferred leaders: their number, and all requests.
func leaderShares(m *Map, l *loads) shares {
	s := shares{nodes: map[kv.NodeID]weight{}, shards: map[kv.ShardID]weight{}}
	for i := range m.Shards {
		shard := &m.Shards[i]
		s.add(shard.ID, shard.Nodes[:1], weight{1, busyLeaders * l.all(shard)})
	}
	s.slack.load = s.total.load / float64(len(s.nodes)) / loadSlackPart
	return s
}

func (s *shares) add(shard kv.ShardID, nodes []kv.NodeID, w weight) {
	s.shards[shard] = w
	for _, id := range nodes {
		s.nodes[id], s.total = s.nodes[id].plus(w), s.total.plus(w)
	}
}

// move counts a shard on another node. from may be 0 for none.
func (s *shares) move(shard kv.ShardID, from, to kv.NodeID) {
	if from != 0 {
		s.nodes[from] = s.nodes[from].minus(s.shards[shard])
	}
	s.nodes[to] = s.nodes[to].plus(s.shards[shard])
}

// gain is positive if a move makes the shares more equal by a margin. So a large or busy
// shard does not move for little, nor back when the measurements change a little.
func (s *shares) gain(shard kv.ShardID, from, to kv.NodeID) float64 {
	w := s.shards[shard]
	left := s.nodes[from].minus(s.nodes[to]).minus(w)
	return w.size*(left.size-max(w.size/2, s.slack.size)) +
		w.load*(left.load-max(w.load/2, s.slack.load))
}

// best returns the node of a shard that gains most by leading it, but none of those in given.
// Without a gain that is the first.
func (s *shares) best(shard *Shard, given map[kv.NodeID]bool) kv.NodeID {
	best, most := shard.Nodes[0], 0.0
	for _, id := range shard.Nodes {
		if gain := s.gain(shard.ID, shard.Nodes[0], id); gain > most && !given[id] {
			best, most = id, gain
		}
	}
	return best
}

// evens reports whether a copy should move: there is a gain, and it goes from a node above
// the average to one below, unless anyPair is set.
func (s *shares) evens(shard kv.ShardID, from, to kv.NodeID) bool {
	more, less, count := s.nodes[from], s.nodes[to], float64(len(s.nodes))
	if s.anyPair { // not for load alone, or two nodes would swap copies whenever that changes
		return more.size-less.size > s.shards[shard].size && s.gain(shard, from, to) > 0
	}
	bySize := more.size*count > s.total.size && less.size*count < s.total.size
	byLoad := more.load*count > s.total.load && less.load*count < s.total.load
	return (bySize || byLoad && s.hasLoad(shard)) && s.gain(shard, from, to) > 0
}

func (s *shares) hasLoad(shard kv.ShardID) bool { return s.shards[shard].load > 0 }
