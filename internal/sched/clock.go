package sched

import "time"

// Clock is a store that compares the clocks of its nodes.
type Clock interface {
	// Now returns the time of their majority, as far as it is known. It does not block.
	Now() time.Time
}

// Now returns the time of a store that is a Clock, and else that of this machine. Use it for times
// that are stored, or compared with stored ones.
func Now(store any) time.Time {
	if c, ok := store.(Clock); ok {
		return c.Now()
	}
	return time.Now()
}
