package replica

import (
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// lateAfter is how long a follower may lack an entry that its leader has applied. Timers stretch
// it to lateMax at most: a saturated link stretches them too.
const (
	lateAfter = 5 * timing.Commit
	lateMax   = wire.Instant(3 * lateAfter)
)

// lateness measures that on a follower. Only time with heartbeats counts, so a pause or a partition
// does not.
type lateness struct {
	// awaited is an index that the replica has lacked for waited, as of heardAt.
	awaited         uint64
	waited, heardAt wire.Instant
	// until outlasts the next measurement.
	until wire.Instant
}

// measureLag takes the leader's applied index, and the last one that has arrived here.
func (m *Members) measureLag(now wire.Instant, applied, received uint64) {
	l, limit := &m.lateness, min(m.timeout(lateAfter), lateMax)
	if received >= applied || m.Joining() {
		*l = lateness{}
		return
	}
	l.waited, l.heardAt = l.waited+min(now-l.heardAt, m.timeout(timing.Commit)), now
	if received >= l.awaited {
		l.awaited, l.waited = applied, 0
	} else if l.waited >= limit {
		l.until = now + 2*limit
	}
}

// IsLagging reports whether a replica that had caught up has lately got its entries too late.
func (m *Members) IsLagging(now wire.Instant) bool { return now < m.lateness.until }
