package worker

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// schedule chooses the replicas that a pass looks at, and gives time slices to their long
// requests and their background work.
//
// Only replicas that may have work are active, so that idle ones cost nothing. A
// replica does nothing by itself: one without work in a whole pass has none until the
// next input or tick.
type schedule struct {
	// active has the replicas in the order in which they were woken.
	active []*replica.Replica
	// touched has an entry for each active replica, true if it had an input or did
	// something since the pass began.
	touched map[kv.ShardID]bool
	// lastLong is the index in active where a long request was last continued.
	lastLong   int
	background background
}

// longSlicesMax bounds the time slices of long requests in a pass.
const longSlicesMax = 4

func (s *schedule) activate(r *replica.Replica) {
	if _, ok := s.touched[r.Shard()]; !ok {
		s.active = append(s.active, r)
	}
	s.touched[r.Shard()] = true
}

func (s *schedule) isActive(r *replica.Replica) bool {
	_, ok := s.touched[r.Shard()]
	return ok
}

// remove removes a deleted replica.
func (s *schedule) remove(r *replica.Replica) {
	s.active = without(s.active, r)
	delete(s.touched, r.Shard())
	s.background.windows.note(r.Shard(), 0)
}

// without removes a replica from a list.
func without(list []*replica.Replica, r *replica.Replica) []*replica.Replica {
	return slices.DeleteFunc(list, func(a *replica.Replica) bool { return a == r })
}

// noteInput counts a request, a message or a save.
func (s *schedule) noteInput() { s.background.inputs++ }

// beginPass resets touched.
func (s *schedule) beginPass() {
	for _, r := range s.active {
		s.touched[r.Shard()] = false
	}
}

// endPass removes the replicas from active that did nothing in this pass.
func (s *schedule) endPass() {
	left := s.active[:0]
	for _, r := range s.active {
		if s.touched[r.Shard()] || r.Busy() {
			left = append(left, r)
		} else {
			delete(s.touched, r.Shard())
		}
	}
	clear(s.active[len(left):])
	s.active = left
}

// work continues long requests and background work. It reports whether there may be more to do
// before the next tick.
func (s *schedule) work(now wire.Instant, out *replica.Output) bool {
	more := s.continueLong(now, out)
	return s.background.work(now, s, out) || more
}

// hasLongWork reports whether there is long work to continue: see replica.Replica.Work.
func (s *schedule) hasLongWork() bool {
	return slices.ContainsFunc(s.active, (*replica.Replica).HasWork)
}

// continueLong runs the next time slices of long requests, round-robin. It
// reports whether there may be more.
func (s *schedule) continueLong(now wire.Instant, out *replica.Output) bool {
	parts := 0
	for range s.active {
		s.lastLong = (s.lastLong + 1) % len(s.active)
		if r := s.active[s.lastLong]; r.Work(now, out) {
			s.activate(r)
			parts++
		}
		if parts == longSlicesMax {
			break
		}
	}
	return parts > 0
}
