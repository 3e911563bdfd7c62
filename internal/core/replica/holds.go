package replica

import (
	"cmp"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// holds keeps the sweep from the versions that a read in pages still needs
// (kv.RangeRequest.Hold). A hold lasts between one and two periods after the last page.
type holds struct {
	// current and previous are the lowest revisions held in the last two periods, 0 for none.
	current, previous kv.Revision
	since             wire.Instant
}

const holdPeriod = wire.Instant(5 * time.Second)

func (h *holds) add(now wire.Instant, rev kv.Revision) {
	h.expire(now)
	h.current = min(cmp.Or(h.current, rev), rev)
}

func (h *holds) expire(now wire.Instant) {
	switch age := now - h.since; {
	case age >= 2*holdPeriod:
		*h = holds{since: now}
	case age >= holdPeriod:
		*h = holds{previous: h.current, since: h.since + holdPeriod}
	}
}

// lowest returns the lowest revision that is held, or kv.RevisionMax.
func (h *holds) lowest() kv.Revision {
	return min(cmp.Or(h.current, kv.RevisionMax), cmp.Or(h.previous, kv.RevisionMax))
}
