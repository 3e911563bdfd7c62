package sched

import "time"

// backoffFirst is the pause after the first failure.
const backoffFirst = 100 * time.Millisecond

// Backoff doubles the pause between the tries of something that keeps failing. The zero value is
// ready. It is not safe for concurrent use.
type Backoff struct{ last time.Duration }

// Next returns the pause after another failure, at most limit.
func (b *Backoff) Next(limit time.Duration) time.Duration {
	b.last = min(max(2*b.last, backoffFirst), limit)
	return b.last
}

// Reset takes note of a success.
func (b *Backoff) Reset() { b.last = 0 }
