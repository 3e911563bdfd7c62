package worker

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// elections rate-limits campaigns on a worker with many replicas. After a start, or the loss of a
// node, thousands may need one. If all were ticked, heartbeats would take longer than leases
// last, and no shard would ever become idle.
//
// So while the worker is crowded, a replica that is out of touch with its group is ticked
// only during its election slot. Until then it still answers messages and requests.
type elections struct {
	cfg      *Config
	replicas *Replicas
	// queue has the replicas that are not ticked, the next one first, and some that have left
	// it early. waiting has only the former.
	queue   []*replica.Replica
	waiting map[*replica.Replica]bool
	// touched has those that have had an input since the last tick.
	touched []*replica.Replica
	// until has the end of each replica's slot.
	until map[kv.ShardID]wire.Instant
}

const (
	// tickedMax is the usual number of replicas beyond which a worker is crowded.
	// Ticking that many takes a fifth of a processor.
	tickedMax = 256
	// A tick grants slots to at most 1/slotsPart of that number, and to at least
	// 1/slotsPartLeast however many replicas are ticked.
	slotsPart      = 8
	slotsPartLeast = 128
	// slotLength is enough for two elections.
	slotLength = 3 * timing.Commit
)

// touch is called when a replica gets an input.
func (t *elections) touch(r *replica.Replica) {
	if t.waiting[r] {
		t.touched = append(t.touched, r)
	}
}

// tick chooses the replicas that are ticked.
func (t *elections) tick(now wire.Instant) {
	most := t.cfg.TickedMax
	count := len(t.waiting)
	if t.replicas.crowded {
		t.enqueue(now)
		count = max(min(most-len(t.replicas.ticked), most/slotsPart), most/slotsPartLeast, 1)
	}
	for _, r := range t.touched {
		switch {
		case !t.waiting[r]:
		case !r.Idling().IsOutOfTouch(now):
			t.release(r)
		case count > 0 && r.Idling().IsAsked(now):
			t.begin(now, r)
			count--
		}
	}
	t.touched = nil
	for ; count > 0 && len(t.queue) > 0; t.queue = t.queue[1:] {
		if r := t.queue[0]; t.waiting[r] {
			t.begin(now, r)
			count--
		}
	}
}

// enqueue queues the replicas that are out of touch and have no slot.
func (t *elections) enqueue(now wire.Instant) {
	rs, first := t.replicas, len(t.queue)
	rs.ticked = slices.DeleteFunc(rs.ticked, func(r *replica.Replica) bool {
		waits := now >= t.until[r.Shard()] && r.Idling().IsOutOfTouch(now)
		if waits {
			t.queue, t.waiting[r] = append(t.queue, r), true
		}
		return waits
	})
	slices.SortFunc(t.queue[first:], func(a, b *replica.Replica) int {
		return cmp.Compare(t.rank(a), t.rank(b))
	})
}

// begin gives a replica an election slot.
func (t *elections) begin(now wire.Instant, r *replica.Replica) {
	t.release(r)
	t.until[r.Shard()] = now + t.cfg.Timing.Of(slotLength)
	t.replicas.wake(r)
	r.Idling().BeginSlot()
}

// release makes a waiting replica ticked again.
func (t *elections) release(r *replica.Replica) {
	delete(t.waiting, r)
	t.replicas.ticked = append(t.replicas.ticked, r)
}

// rank puts the shards that prefer this node first. It orders the others differently on each
// node, so that two replicas of a shard seldom campaign at the same time.
func (t *elections) rank(r *replica.Replica) uint64 {
	if r.Descriptor().Preferred == t.cfg.Node {
		return uint64(r.Shard())
	}
	return 1<<63 | scramble(uint64(t.cfg.Node)<<32|uint64(r.Shard()))
}

// remove removes a deleted replica.
func (t *elections) remove(r *replica.Replica) {
	delete(t.waiting, r)
	delete(t.until, r.Shard())
}
