package worker

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// rounds makes the leaders of a worker propose their writes together. A proposal costs
// messages and syncs on all nodes, however few writes it has (decision 36).
//
//	│ a round is in flight │ its clients come back │ the next round …
//	└────────────────── new writes wait ───────────┘
//
// Most clients write again as soon as they have their answer. So the next round waits for
// them, about as long as the last one took. If they are often late, writes come at a rate
// of their own, and for a while a round begins as soon as the last one has ended.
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
	// After its end the next one waits for expected writes, or until a time. Both are 0 before.
	expected int
	until    wire.Instant
	// together tells that few writes came while it was in flight: their clients were in it.
	together bool
	// late counts how much more often the expected writes came too late than in time. skipped is
	// how many more rounds expect none.
	late, skipped int
}

const (
	roundWritesLeast = 2
	// roundWritesEnough writes share the cost of a round so well that they need not wait.
	roundWritesEnough = 128
	// A round makes the next one wait for roundPerWrite for each of its writes at most, and for
	// roundMax in all.
	roundPerWrite = wire.Instant(time.Millisecond)
	roundMax      = wire.Instant(10 * time.Millisecond)
	// A round does not wait for the slowest part in stragglersPart of the clients.
	stragglersPart = 8
	// If fewer writes come during a round than one for togetherPart in it, its clients write
	// together. The next round then waits twice as long for them, and they never count as late.
	togetherPart = 4
	// Once late is lateMax, skippedRounds expect no writes.
	lateMax       = 8
	skippedRounds = 128
)

// holdsUntil returns how long new writes wait for the next round at most, 0 if they don't.
func (s *rounds) holdsUntil(now wire.Instant, active []*replica.Replica) wire.Instant {
	end := s.began + min(wire.Instant(s.writes)*roundPerWrite, roundMax)
	if s.writes < s.least || now >= end {
		return 0
	}
	waiting, enough := 0, roundWritesEnough
	for _, r := range active {
		count, _ := r.Revisions().Needs()
		waiting += int(count)
	}
	if !slices.ContainsFunc(s.leaders, s.isWriting) {
		s.noteEnd(now, waiting)
		end, enough = min(end, s.until), s.expected
	}
	if waiting >= enough || now >= end {
		return 0
	}
	return end
}

func (s *rounds) isWriting(r *replica.Replica) bool { return r.Revisions().IsWriting(s.began) }

// noteEnd decides what the next round waits for, when the last one has just ended.
func (s *rounds) noteEnd(now wire.Instant, waiting int) {
	if s.until != 0 || s.skipped > 0 {
		return
	}
	clients := s.writes + waiting
	s.expected = min(clients-clients/stragglersPart, roundWritesEnough)
	took := now - s.began
	s.until, s.together = now+took, waiting < s.writes/togetherPart
	if s.together {
		s.until += took
	}
}

// begin notes that some of the active replicas have begun a round.
func (s *rounds) begin(now wire.Instant, writes int, active []*replica.Replica) {
	switch {
	case s.skipped > 0:
		s.skipped--
	case s.until == 0: // the last round was small, or has not ended
	case writes >= s.expected && now < s.until:
		s.late = max(s.late-1, 0)
	case s.together: // they have no rate of their own, however slow they are
	case s.late+1 < lateMax:
		s.late++
	default:
		s.late, s.skipped = 0, skippedRounds
	}
	s.began, s.writes, s.expected, s.until = now, writes, 0, 0
	clear(s.leaders)
	s.leaders = slices.DeleteFunc(append(s.leaders[:0], active...), func(r *replica.Replica) bool {
		return !s.isWriting(r)
	})
}
