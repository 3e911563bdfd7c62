package worker

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/replica"
	"github.com/miruvor/miruvor/internal/wire"
)

// moves lets the leaders of a worker make new copies a few at a time. One map may want hundreds,
// as after a drain. Each of these shards would be awake until its snapshot is sent, and would keep
// its log and a view of the engine for it.
//
// A replica that waits is not told its new nodes, as if it had an older map.
type moves struct {
	replicas *Replicas
	// queue has the shards that wait, the next one first. waiting has the same.
	queue   []kv.ShardID
	waiting map[kv.ShardID]bool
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
	moveGrace = wire.Instant(3 * time.Second)
)

// place gives a replica the nodes that the map has for it, now or when it is its turn.
func (ms *moves) place(r *replica.Replica, s *placement.Shard) {
	if !ms.mayWait(r, s) {
		ms.tell(r, s)
	} else if !ms.waiting[s.ID] {
		ms.queue, ms.waiting[s.ID] = append(ms.queue, s.ID), true
	}
}

// mayWait reports whether a shard has yet to begin a new copy, for which nothing else waits.
func (ms *moves) mayWait(r *replica.Replica, s *placement.Shard) bool {
	m, desc := ms.replicas.rpc.Map(), r.Descriptor()
	isNew := func(node kv.NodeID) bool { return !slices.Contains(desc.Nodes, node) }
	return s.ID != kv.SystemShard && m.Version() > desc.MapVersion &&
		slices.ContainsFunc(s.Nodes, isNew) &&
		s.Split == nil && s.Merge == nil && m.MergeInto(s) == 0 &&
		!slices.ContainsFunc(ms.running, func(mv move) bool { return mv.r == r })
}

func (ms *moves) tell(r *replica.Replica, s *placement.Shard) {
	m := ms.replicas.rpc.Map()
	r.Members().SetNodes(m.NodesOf(s), m.Version())
}

// tick ends turns, and begins the next ones.
func (ms *moves) tick(now wire.Instant) {
	rs := ms.replicas
	ms.running = slices.DeleteFunc(ms.running, func(mv move) bool {
		stuck := now >= mv.began+moveGrace && !mv.r.Snapshots().IsCopying()
		return rs.byShard[mv.r.Shard()] != mv.r || !mv.r.Members().LacksCopy() || stuck
	})
	ms.queue = slices.DeleteFunc(ms.queue, func(shard kv.ShardID) bool {
		r, s := rs.byShard[shard], rs.rpc.Shard(shard)
		if r != nil && s != nil && ms.mayWait(r, s) {
			if len(ms.running) >= min(movesMax, rs.cfg.TickedMax) || !r.Leading() {
				return false
			}
			ms.running = append(ms.running, move{r, now})
		}
		if delete(ms.waiting, shard); r != nil && s != nil {
			ms.tell(r, s)
			r.Idling().Reconsider()
			rs.wake(r)
		}
		return true
	})
}

// nodesOf returns the nodes that should have a shard, including those for which it waits.
func (ms *moves) nodesOf(r *replica.Replica) []kv.NodeID {
	if s := ms.replicas.rpc.Shard(r.Shard()); s != nil && ms.waiting[s.ID] {
		return s.Nodes
	}
	return r.Descriptor().Nodes
}
