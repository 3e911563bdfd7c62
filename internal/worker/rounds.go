package worker

import (
	"time"

	"github.com/miruvor/miruvor/internal/replica"
	"github.com/miruvor/miruvor/internal/wire"
)

// rounds makes the leaders of a busy worker propose their writes together. A proposal
// costs messages and syncs on all nodes, however few writes it has. So while a round of
// several writes is in flight, new ones wait for its end.
//
// Writes never wait while there are few clients, and for a slow round only until the next
// tick: far followers and shards without a quorum delay nobody else for long.
type rounds struct {
	// least is the size from which on a round makes the next one wait.
	least int
	// began is when the last round began. writes is how many it has.
	began  wire.Instant
	writes int
}

const (
	roundWritesLeast = 8
	// roundWritesEnough writes share the cost of a round so well that they need not wait.
	roundWritesEnough = 48
	// roundMax is how long a round makes the next one wait, which then begins with the next
	// input or tick.
	roundMax = wire.Instant(10 * time.Millisecond)
)

// holds reports whether new writes wait for the last round.
func (s *rounds) holds(now wire.Instant, active []*replica.Replica) bool {
	if s.writes < s.least || now >= s.began+roundMax {
		return false
	}
	waiting, writing := 0, false
	for _, r := range active {
		count, _ := r.Revisions().Needs()
		waiting += int(count)
		writing = writing || r.Revisions().IsWriting(s.began)
	}
	return writing && waiting < roundWritesEnough
}
