package placement

import "github.com/miruvor/miruvor/internal/kv"

// shares has what each node carries of all replicas, or of all leaders.
//
// A leader moves only if that reduces the sum of the squares of all shares, sizes and loads
// together. A replica moves if that reduces the sum for the sizes; once none does, if it reduces
// the sum for the loads and leaves the sizes balanced (loadMoves). So the moves come to an end.
type shares struct {
	nodes  map[kv.NodeID]weight
	shards map[kv.ShardID]weight
	total  weight
	// slack is by how much more than a shard's weight the shares of two nodes must differ
	// before the shard moves.
	slack weight
	// noise is the part of a node's load that is no reason to move a replica. It is 0 until the
	// cluster is at rest, so what was nearly worth a move does not become so by chance.
	noise float64
	// anyPair allows moves between two nodes on the same side of the average, and anyLoad
	// those that make the loads less even.
	anyPair, anyLoad bool
	// sparing keeps a node that is only just above the average from giving a replica away, unless
	// anyPair is set. It may have just got that one, through a saturated link.
	sparing bool
}

// weight is a size and a load, in the same unit.
type weight struct{ size, load float64 }

func (w weight) plus(o weight) weight  { return weight{w.size + o.size, w.load + o.load} }
func (w weight) minus(o weight) weight { return weight{w.size - o.size, w.load - o.load} }

const (
	// A replica counts with its bytes plus copyBytes, so that nodes with about equally many
	// bytes also get equally many replicas.
	copyBytes = 64 << 20
	// The slack is a twentieth of the average node's bytes, and a quarter of its load, which
	// varies more.
	slackPart     = 20
	loadSlackPart = 4
	// The noise is a quarter of that slack.
	noisePart = 4
	// A replica of a shard that is busy with writes counts as much as busyBytes, and the
	// leader of a busy shard as much as busyLeaders idle ones.
	busyBytes   = 8 << 30
	busyLeaders = 16
)

// copyShares returns the shares of replicas: their bytes, and the writes that each has to
// apply. It ignores the system shard, which is small.
func copyShares(m *Map, r *Reports, writes func(*Shard) float64) shares {
	s := shares{nodes: map[kv.NodeID]weight{}, shards: map[kv.ShardID]weight{}}
	for _, n := range m.Nodes {
		if n.State == NodeMember && r.answered[n.ID] != nil {
			s.nodes[n.ID] = weight{}
		}
	}
	stored := int64(0)
	for shard := range m.DataShards {
		size := r.bytes[shard.ID]
		s.add(shard.ID, shard.Nodes, weight{float64(size + copyBytes), busyBytes * writes(shard)})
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
	for shard := range m.DataShards {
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

// evensSize reports whether a replica should move for its size: the nodes differ by a margin more
// than that, and it goes from one above the average to one below, unless anyPair is set.
func (s *shares) evensSize(shard kv.ShardID, from, to kv.NodeID) bool {
	more, less, count := s.nodes[from].size, s.nodes[to].size, float64(len(s.nodes))
	size := s.shards[shard].size
	giving := more
	if s.sparing {
		giving -= size / 2
	}
	return size > 0 && more-less-size > s.sizeMargin(shard) &&
		(s.anyPair || giving*count > s.total.size && less*count < s.total.size)
}

func (s *shares) sizeMargin(shard kv.ShardID) float64 {
	return max(s.shards[shard].size/2, s.slack.size)
}

// sparesLoad reports whether a move leaves the loads as even as they are, or anyLoad is set.
func (s *shares) sparesLoad(shard kv.ShardID, from, to kv.NodeID) bool {
	return s.anyLoad || !s.hasLoad(shard) ||
		s.nodes[from].load-s.nodes[to].load >= s.shards[shard].load
}

// evensLoad reports whether a replica should move for its load: the nodes differ by a margin more
// than that, and it goes from one above the average to one below. The larger the replica, the more
// load it takes.
func (s *shares) evensLoad(shard kv.ShardID, from, to kv.NodeID) bool {
	more, less := s.nodes[from].load-s.noise, s.nodes[to].load+s.noise
	w, count := s.shards[shard], float64(len(s.nodes))
	return more*count > s.total.load && less*count < s.total.load &&
		w.load*(more-less-w.load-max(w.load/2, s.slack.load)) > w.size*w.size
}

// isQuieter reports whether a shard has at most half the load of another.
func (s *shares) isQuieter(shard, than kv.ShardID) bool {
	return s.shards[shard].load <= s.shards[than].load/2
}

func (s *shares) hasLoad(shard kv.ShardID) bool { return s.shards[shard].load > 0 }
