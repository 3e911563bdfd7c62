package replica

import "github.com/miruvor/miruvor/internal/core/wire"

// lag tells for how long one index of the log has been behind another.
type lag struct {
	// The leading one had reached index at since.
	index uint64
	since wire.Instant
}

// measure returns how long following has been below a value that leading had at an earlier call.
func (l *lag) measure(now wire.Instant, leading, following uint64) wire.Instant {
	if following >= l.index {
		*l = lag{leading, now}
	}
	return now - l.since
}
