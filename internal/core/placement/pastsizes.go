package placement

import (
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// pastSizes keeps moves for size from undoing earlier moves, until sizes or members change.
//
// The margin of a move does not do that. It only keeps the same two nodes from passing the replica
// back. But noise can start a move that was nearly due, and after a large one its node has small
// replicas to give away, to any node.
type pastSizes struct {
	// left has the nodes that replicas have left for balance.
	left map[departure]bool
	// The sizes of the shards, their number and the members at the last of these moves.
	bytes   map[kv.ShardID]int64
	shards  int
	members []kv.NodeID
}

// changedPart is by how much of their sum the sizes of the shards must change to be no noise.
const changedPart = 0.1

// look forgets the moves if the sizes or the members have changed since the last one.
func (p *pastSizes) look(m *Map, r *Reports) {
	if p.left == nil || !r.areMeasured() {
		return
	}
	total, changed := 0.0, math.Abs(float64(m.DataShardCount()-p.shards))*copyBytes
	for s := range m.DataShards {
		id := s.ID
		if size, told := r.bytes[id]; told {
			total += float64(p.bytes[id] + copyBytes)
			changed += math.Abs(float64(size - p.bytes[id]))
		}
	}
	if changed > total*changedPart || !slices.Equal(p.members, memberIDs(m)) {
		*p = pastSizes{}
	}
}

// note records the moves for balance. A node that is lost or full changes what is balanced, so
// a move from there forgets them.
func (p *pastSizes) note(m *Map, r *Reports, moves []Move) {
	for _, mv := range moves {
		switch {
		case mv.Lost || mv.Full:
			*p = pastSizes{}
		case mv.From != 0:
			if p.left == nil {
				p.left = map[departure]bool{}
			}
			p.left[departure{mv.Shard, mv.From}] = true
			p.bytes, p.shards, p.members = r.bytes, m.DataShardCount(), memberIDs(m)
		}
	}
}

func (p *pastSizes) hasLeft(shard kv.ShardID, node kv.NodeID) bool {
	return p.left[departure{shard, node}]
}

// memberIDs returns the nodes that may get replicas.
func memberIDs(m *Map) (ids []kv.NodeID) {
	for _, n := range m.Nodes {
		if n.State == NodeMember {
			ids = append(ids, n.ID)
		}
	}
	return ids
}
