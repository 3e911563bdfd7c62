package lease

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// outage is the last time in which holders may have been unable to renew. The zero value is none.
type outage struct{ first, last wire.Instant }

const (
	// graceMax bounds the time that a lease gets after an outage.
	graceMax = time.Minute
	// After outageGap without one, the next outage is another.
	outageGap = wire.Instant(3 * time.Second)
)

// NoteOutage notes a time at which holders may have been unable to renew. A lease that had time
// left at the start of the outage lives for its time to live, or graceMax, from then on. The next
// outage does not extend that again, or a series would keep a dead holder's lock for ever.
func (l *Lessor) NoteOutage(at wire.Instant) {
	o := &l.outage
	if o.last == 0 || at-o.last > outageGap {
		o.first = at
	}
	o.last = max(o.last, at)
}

func (l *Lessor) expiry(h *leaseState) wire.Instant {
	if l.outage.last == 0 || h.deadline < l.outage.first {
		return h.deadline
	}
	return max(h.deadline, after(l.outage.last, min(h.ttl, graceMax)))
}

// before returns a deadline that has passed, and that the outage does not extend.
func (o outage) before(now wire.Instant) wire.Instant { return min(now, o.first-1) }
