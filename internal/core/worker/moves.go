package worker

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// moves lets the leaders of a worker add replicas a few at a time. One map may want hundreds,
// as after a drain. Each of these shards would be awake until its snapshot is sent, and would keep
// its log and a view of the engine for it.
//
// Only the new replica waits. The shard logs its new nodes at once: a recovery takes a replica
// that lacks them for one that has missed the move.
type moves struct {
	replicas *Replicas
	// queue has the leaders that wait, the next one first. waiting has their target nodes.
	queue   []*replica.Replica
	waiting map[*replica.Replica]kv.NodeID
	running []move
}

// move is a slot in which a leader adds a replica on a node.
type move struct {
	r     *replica.Replica
	to    kv.NodeID
	began wire.Instant
}

const (
	// movesMax bounds the concurrent moves, movesToNodeMax those for one node. So a node that is
	// down or slow does not delay moves to the others.
	movesMax       = 6
	movesToNodeMax = 4
	// A move ends after moveGrace unless a snapshot is being sent.
	moveGrace = timing.Commit
)

// add makes a new replica wait for a slot before each move. The system shard needs none.
func (ms *moves) add(r *replica.Replica) { r.Members().HoldCopies(r.Shard() != kv.SystemShard) }

// tick ends moves, and begins the next ones.
func (ms *moves) tick(now wire.Instant) {
	ms.running = slices.DeleteFunc(ms.running, func(mv move) bool {
		begins := now < mv.began+ms.replicas.cfg.Timing.Of(moveGrace) &&
			mv.r.Members().LacksCopy(mv.to)
		if ms.runs(mv.r) && (begins || mv.r.Snapshots().IsSending()) {
			return false
		}
		mv.r.Members().HoldCopies(true)
		return true
	})
	for _, r := range ms.replicas.ticked {
		ms.enqueue(r)
	}
	ms.queue = slices.DeleteFunc(ms.queue, func(r *replica.Replica) bool {
		if !ms.hasRoom(ms.waiting[r]) {
			return false
		}
		if delete(ms.waiting, r); ms.runs(r) && r.Members().HeldCopy() != 0 {
			ms.begin(now, r)
		}
		return true
	})
}

// enqueue has a leader wait for a slot, if it needs one. An idle one is not ticked, so call it also
// when the map or a peer has changed.
func (ms *moves) enqueue(r *replica.Replica) {
	if to := r.Members().HeldCopy(); to != 0 {
		if ms.waiting[r] == 0 {
			ms.queue = append(ms.queue, r)
		}
		ms.waiting[r] = to
	}
}

// hasRoom reports whether another move to a node may begin.
func (ms *moves) hasRoom(to kv.NodeID) bool {
	same := 0
	for _, mv := range ms.running {
		if mv.to == to {
			same++
		}
	}
	return same < movesToNodeMax && len(ms.running) < min(movesMax, ms.replicas.cfg.TickedMax)
}

func (ms *moves) begin(now wire.Instant, r *replica.Replica) {
	ms.running = append(ms.running, move{r, r.Members().HeldCopy(), now})
	r.Members().HoldCopies(false)
	r.Idling().Reconsider()
	ms.replicas.wake(r)
}

// runs reports whether a replica was not deleted meanwhile.
func (ms *moves) runs(r *replica.Replica) bool { return ms.replicas.byShard[r.Shard()] == r }
