package placement

import (
	"maps"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// pastMoves has the moves of replicas since the writes last went to other shards.
type pastMoves struct {
	// parts has each shard's part of all writes at that time.
	parts map[kv.ShardID]float64
	// left has when replicas have left nodes. No move for load brings one back: that would gain
	// little, and waste the first move.
	left map[departure]wire.Instant
	// shiftedAt is since when the reports have differed from parts, 0 if the last did not.
	shiftedAt wire.Instant
	// at is the time of the last move, or else when the writes went to other shards.
	at wire.Instant
}

type departure struct {
	shard kv.ShardID
	node  kv.NodeID
}

const (
	// shiftedPart is how much of all writes must go to other shards before replicas may return,
	// and for shiftedPause: a single report may lack a leader.
	shiftedPart  = 0.25
	shiftedPause = wire.Instant(30 * time.Second)
	// restPause is the time without a move after which the cluster is at rest. The averages have
	// followed the load by then.
	restPause = wire.Instant(10 * time.Minute)
)

// look forgets the moves if the writes have gone to other shards.
func (p *pastMoves) look(now wire.Instant, m *Map, r *Reports) {
	total := int64(0)
	for s := range m.DataShards {
		total += r.traffic[s.ID].Writes
	}
	if total == 0 {
		return
	}
	parts, same := map[kv.ShardID]float64{}, 0.0
	for s := range m.DataShards {
		id := s.ID
		parts[id] = float64(r.traffic[id].Writes) / float64(total)
		same += min(parts[id], p.parts[id])
	}
	switch {
	case p.parts == nil:
		*p = pastMoves{parts: parts, left: map[departure]wire.Instant{}, at: now}
	case same >= 1-shiftedPart:
		p.shiftedAt = 0
	case p.shiftedAt == 0:
		p.shiftedAt = now
	case now-p.shiftedAt >= shiftedPause:
		maps.DeleteFunc(p.left, func(_ departure, at wire.Instant) bool { return at < p.shiftedAt })
		p.parts, p.shiftedAt, p.at = parts, 0, now
	}
}

// note records moves, unless there have been no writes yet.
func (p *pastMoves) note(now wire.Instant, moves []Move) {
	for _, mv := range moves {
		if p.left != nil && mv.From != 0 {
			p.left[departure{mv.Shard, mv.From}], p.at = now, now
		}
	}
}

func (p *pastMoves) hasLeft(shard kv.ShardID, node kv.NodeID) bool {
	_, left := p.left[departure{shard, node}]
	return left
}

func (p *pastMoves) isAtRest(now wire.Instant) bool { return now-p.at >= restPause }
