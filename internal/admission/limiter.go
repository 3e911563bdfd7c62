package admission

import (
	"sync"
	"sync/atomic"
	"time"
)

// Bounds is the range of a limit, in the limiter's unit: requests, bytes or keys.
type Bounds struct {
	// Min is the lowest limit while requests complete. Stalled is the limit while none do.
	Min, Stalled int64
	// Default is the limit at the start and after a time of little load, Max the
	// highest.
	Default, Max int64
	// Bursts keeps the limit from falling while all requests fit and succeed, however slowly.
	Bursts bool
}

const (
	// window is the minimum sampling period for throughput. smoothing is roughly how long
	// the limit takes to follow a change.
	window    = 50 * time.Millisecond
	smoothing = 4 * window
	// stallAfter is how long throughput must be zero for the server to count as stalled.
	// Slow disk writes and elections take less.
	stallAfter = 20 * window
	// recoverOver is how long the limit takes to return to Bounds.Default.
	recoverOver = 20 * window
	// eventsPerCheck is the number of releases and refusals per clock read.
	eventsPerCheck = 32
)

// Limiter is an adaptive concurrency limit. Create one with New.
type Limiter struct {
	bounds Bounds
	target time.Duration
	now    func() time.Time

	inFlight, limit atomic.Int64
	// overtaken is the part of inFlight that later requests have overtaken. See port,
	// which maintains both fields.
	overtaken  atomic.Int64
	overloaded atomic.Bool
	// done, failed and refused are counted in this window, refusedTotal since the start.
	done, failed, refused, refusedTotal atomic.Int64
	events                              atomic.Uint32
	queue                               queue
	// weights is the sum over the accounts that have a part of a port's limiter.
	weights atomic.Int64

	// windowLock guards the fields below. stalledFor is how long throughput had been zero
	// before this window.
	windowLock  sync.Mutex
	windowStart time.Time
	stalledFor  time.Duration
}

// New returns a limiter with a latency target. now must be safe for concurrent use.
func New(b Bounds, target time.Duration, now func() time.Time) *Limiter {
	l := &Limiter{bounds: b, target: target, now: now, windowStart: now()}
	l.queue.head, l.queue.freed = make(chan struct{}, 1), make(chan struct{}, 1)
	l.limit.Store(b.Default)
	return l
}

// Acquire tries to admit n units and reports whether it did. It never blocks.
func (l *Limiter) Acquire(n int64) bool {
	if inFlight := l.inFlight.Add(n) - n; inFlight < min(l.limit.Load()+l.exempt(), l.bounds.Max) {
		return true
	}
	l.inFlight.Add(-n)
	l.queue.wake() // a waiter may have seen the transient n
	l.countRefusal()
	return false
}

// exempt returns the part of inFlight that counts only against Bounds.Max.
func (l *Limiter) exempt() int64 {
	if l.overloaded.Load() {
		return 0
	}
	return l.overtaken.Load()
}

func (l *Limiter) countRefusal() {
	l.refused.Add(1)
	l.refusedTotal.Add(1)
	l.event()
}

// Charge adds n units regardless of the limit. n may be negative.
func (l *Limiter) Charge(n int64) {
	if l.inFlight.Add(n); n < 0 {
		l.queue.wake()
	}
}

// Release returns n acquired or charged units. Set served if the request finished in
// time: failures don't count as throughput.
func (l *Limiter) Release(n int64, served bool) {
	l.inFlight.Add(-n)
	if served {
		l.done.Add(n)
		if l.queue.stalls.Load() != 0 {
			l.queue.stalls.Store(0)
		}
	} else {
		l.failed.Add(n)
	}
	l.event()
	l.queue.wake()
}

// event counts a release or refusal, and occasionally checks whether the window is over.
func (l *Limiter) event() {
	if l.events.Add(1)%eventsPerCheck != 0 || !l.windowLock.TryLock() {
		return
	}
	defer l.windowLock.Unlock()
	if now := l.now(); now.Sub(l.windowStart) >= window {
		l.endWindow(now.Sub(l.windowStart))
		l.windowStart = now
	}
}

// endWindow updates the limit from the throughput of the window that just ended.
func (l *Limiter) endWindow(elapsed time.Duration) {
	done, failed, refused := l.done.Swap(0), l.failed.Swap(0), l.refused.Swap(0)
	limit, inFlight := l.limit.Load(), l.inFlight.Load()-l.exempt()
	if refused == 0 && inFlight <= limit/2 {
		l.stalledFor = 0
		l.limit.Store(stepToward(limit, l.bounds.Default, elapsed, recoverOver))
		return
	}
	if l.stalledFor += elapsed; done > 0 {
		l.stalledFor = 0
	}
	switch {
	case l.stalledFor >= stallAfter:
		l.limit.Store(stepToward(limit, l.bounds.Stalled, elapsed, smoothing))
	case done > 0:
		// Little's law: concurrency = throughput × latency.
		goal := int64(float64(done) * float64(l.target) / float64(elapsed))
		if l.bounds.Bursts && refused == 0 && failed == 0 {
			goal = max(goal, limit)
		}
		goal = min(max(goal, l.bounds.Min), l.bounds.Max)
		l.limit.Store(stepToward(limit, goal, elapsed, smoothing))
	}
}

// stepToward interpolates linearly between from and to, reaching to once elapsed >= whole.
func stepToward(from, to int64, elapsed, whole time.Duration) int64 {
	if elapsed >= whole {
		return to
	}
	step := float64(to-from) * float64(elapsed) / float64(whole)
	switch {
	case step > 0 && step < 1:
		step = 1
	case step < 0 && step > -1:
		step = -1
	}
	return from + int64(step)
}

// Stats is a snapshot of a limiter. Live is the amount in flight; Refused is cumulative.
type Stats struct {
	Live, Limit, Refused int64
}

// Stats returns the current statistics.
func (l *Limiter) Stats() Stats {
	return Stats{Live: l.inFlight.Load(), Limit: l.limit.Load(), Refused: l.refusedTotal.Load()}
}
