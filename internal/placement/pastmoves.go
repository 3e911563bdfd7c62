package placement

import (
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// pastMoves has the moves of copies since the writes last went to other shards.
type pastMoves struct {
	// parts has each shard's part of all writes at that time.
	parts map[kv.ShardID]float64
	// left has the nodes that copies have left. No move for load brings one back: that would gain
	// little, and waste the first move.
	left map[departure]bool
	// at is the time of the last move, or else when the writes went to other shards.
	at wire.Instant
}

type departure struct {
	shard kv.ShardID
	node  kv.NodeID
}

const (
	// shiftedPart is how much of all writes must go to other shards before copies may return.
	shiftedPart = 0.25
	// restPause is the time without a move after which the cluster is at rest. The averages have
	// followed the load by then.
	restPause = wire.Instant(10 * time.Minute)
)

// look forgets the moves if the writes have gone to other shards.
func (p *pastMoves) look(now wire.Instant, m *Map, r *Reports) {
	total := int64(0)
	for i := range m.Shards {
		total += r.traffic[m.Shards[i].ID].Writes
	}
	if total == 0 {
		return
	}
	parts, same := map[kv.ShardID]float64{}, 0.0
	for i := range m.Shards {
		id := m.Shards[i].ID
		parts[id] = float64(r.traffic[id].Writes) / float64(total)
		same += min(parts[id], p.parts[id])
	}
	if same < 1-shiftedPart {
		*p = pastMoves{parts: parts, left: map[departure]bool{}, at: now}
	}
}

// note records moves, unless there have been no writes yet.
func (p *pastMoves) note(now wire.Instant, moves []Move) {
	for _, mv := range moves {
		if p.left != nil && mv.From != 0 {
			p.left[departure{mv.Shard, mv.From}], p.at = true, now
		}
	}
}

func (p *pastMoves) hasLeft(shard kv.ShardID, node kv.NodeID) bool {
	return p.left[departure{shard, node}]
}

func (p *pastMoves) isAtRest(now wire.Instant) bool { return now-p.at >= restPause }
