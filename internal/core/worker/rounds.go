package worker

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// rounds is the group commit of a worker's leaders: while one round of writes is in flight, new
// writes wait, and are then proposed together. A proposal costs messages and syncs on all nodes,
// however few writes it has (decision 36).
//
// No write waits after a round of one, and none for longer than roundMax: far followers and
// shards without a quorum delay no others for long.
type rounds struct {
	// least is the size from which on a round makes the next one wait.
	least int
	// began is when the last round began. writes is how many it has, and leaders have them.
	began   wire.Instant
	writes  int
	leaders []*replica.Replica
}

const (
	roundWritesLeast = 2
	// roundWritesEnough writes share the cost of a round so well that they need not wait.
	roundWritesEnough = 128
	// A round makes the next one wait for roundPerWrite for each of its writes at most, and for
	// roundMax in all.
	roundPerWrite = wire.Instant(time.Millisecond)
	roundMax      = wire.Instant(10 * time.Millisecond)
)

// holdsUntil returns how long new writes wait for the next round at most, 0 if they don't.
func (s *rounds) holdsUntil(now wire.Instant, active []*replica.Replica) wire.Instant {
	end := s.began + min(wire.Instant(s.writes)*roundPerWrite, roundMax)
	if s.writes < s.least || now >= end || !slices.ContainsFunc(s.leaders, s.isWriting) {
		return 0
	}
	waiting := 0
	for _, r := range active {
		count, _ := r.Revisions().Needs()
		waiting += int(count)
	}
	if waiting >= roundWritesEnough {
		return 0
	}
	return end
}

func (s *rounds) isWriting(r *replica.Replica) bool { return r.Revisions().IsWriting(s.began) }

// begin notes that some of the active replicas have begun a round.
func (s *rounds) begin(now wire.Instant, writes int, active []*replica.Replica) {
	s.began, s.writes = now, writes
	clear(s.leaders)
	s.leaders = slices.DeleteFunc(append(s.leaders[:0], active...), func(r *replica.Replica) bool {
		return !s.isWriting(r)
	})
}
