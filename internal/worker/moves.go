package worker

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/replica"
	"github.com/miruvor/miruvor/internal/wire"
)

// moves lets the leaders of a worker make new copies a few at a time. One map may want hundreds,
// as after a drain. Each of these shards would be awake until its snapshot is sent, and would keep
// its log and a view of the engine for it.
//
// Only the new replica waits. The shard logs its new nodes at once: a recovery takes a copy that
// lacks them for one that has missed the move.
type moves struct {
	replicas *Replicas
	// queue has the leaders that wait, the next one first. waiting has the same.
	queue   []*replica.Replica
	waiting map[*replica.Replica]bool
	running []move
}

// move is the turn of a leader.
type move struct {
	r     *replica.Replica
	began wire.Instant
}

const (
	movesMax = 4
	// A turn ends after moveGrace unless a snapshot is being sent: the new node may be down.
	moveGrace = wire.Instant(time.Second)
)

// add makes a new replica wait for turns. The system shard needs none.
func (ms *moves) add(r *replica.Replica) { r.Members().HoldCopies(r.Shard() != kv.SystemShard) }

// tick ends turns, and begins the next ones.
func (ms *moves) tick(now wire.Instant) {
	rs := ms.replicas
	ms.running = slices.DeleteFunc(ms.running, func(mv move) bool {
		begins := now < mv.began+moveGrace && mv.r.Members().LacksCopy()
		if rs.byShard[mv.r.Shard()] == mv.r && (begins || mv.r.Snapshots().IsCopying()) {
			return false
		}
		mv.r.Members().HoldCopies(true)
		return true
	})
	for _, r := range rs.ticked { // a leader is ticked for a while before it becomes idle
		if r.Members().AwaitsTurn() && !ms.waiting[r] {
			ms.queue, ms.waiting[r] = append(ms.queue, r), true
		}
	}
	for len(ms.queue) > 0 && len(ms.running) < min(movesMax, rs.cfg.TickedMax) {
		r := ms.queue[0]
		ms.queue[0], ms.queue = nil, ms.queue[1:]
		if delete(ms.waiting, r); rs.byShard[r.Shard()] == r && r.Members().AwaitsTurn() {
			ms.running = append(ms.running, move{r, now})
			r.Members().HoldCopies(false)
			r.Idling().Reconsider()
			rs.wake(r)
		}
	}
}
