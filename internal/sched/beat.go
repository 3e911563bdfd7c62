package sched

import (
	"context"
	"time"
)

// firstBeat is the same for all chores of a process, and differs between processes.
var firstBeat = time.Now()

// Beat returns a channel that fires at the next multiple of a period, so within that. Regular
// chores use it in place of a ticker. They then share their wake-ups, which are most of what an
// idle process costs.
func Beat(period time.Duration) <-chan time.Time {
	elapsed := time.Since(firstBeat) % period // which is negative in virtual time
	return time.After(period - (elapsed+period)%period)
}

// AwaitBeat waits for Beat. It returns false if ctx ends first.
func AwaitBeat(ctx context.Context, period time.Duration) bool {
	select {
	case <-Beat(period):
		return true
	case <-ctx.Done():
		return false
	}
}
