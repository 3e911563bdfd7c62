package admission

import (
	"sync"
	"sync/atomic"
	"time"
)

// Bounds are the values that a limit may take, in any unit.
type Bounds struct {
	// Min is admitted however slow the server is, Stalled while it finishes nothing.
	Min, Stalled int64
	// Default is the limit at the start and after a time of little load, Max the
	// highest.
	Default, Max int64
}

const (
	// window is the shortest time over which finished work is counted. smoothing is
	// about how long the limit takes to follow a change.
	window    = 50 * time.Millisecond
	smoothing = 4 * window
	// stallAfter is after how long without finished work a server counts as stalled.
	// Slow writes to disk and elections take less.
	stallAfter = 20 * window
	// recoverOver is how long the limit takes to return to Bounds.Default.
	recoverOver = 20 * window
	// eventsPerCheck is how many events pass between two looks at the clock.
	eventsPerCheck = 32
)

// Limiter limits what is in progress. Use New.
type Limiter struct {
	bounds Bounds
	target time.Duration
	now    func() time.Time

	live, limit atomic.Int64
	// overtaken is a part of live. A Port sets it, and overloaded.
	overtaken  atomic.Int64
	overloaded atomic.Bool
	// done and refused are counted in this window, refusedTotal since the start.
	done, refused, refusedTotal atomic.Int64
	events                      atomic.Uint32
	queue                       queue

	// windowLock guards windowStart and stalledFor, which is for how long nothing was
	// finished before this window.
	windowLock  sync.Mutex
	windowStart time.Time
	stalledFor  time.Duration
}

// New makes a limiter that admits as much as is finished within about target. Any
// goroutine may call now, the clock.
func New(b Bounds, target time.Duration, now func() time.Time) *Limiter {
	l := &Limiter{bounds: b, target: target, now: now, windowStart: now()}
	l.queue.head, l.queue.freed = make(chan struct{}, 1), make(chan struct{}, 1)
	l.limit.Store(b.Default)
	return l
}

// Acquire admits n, or returns false.
func (l *Limiter) Acquire(n int64) bool {
	if live := l.live.Add(n) - n; live < min(l.limit.Load()+l.exempt(), l.bounds.Max) {
		return true
	}
	l.live.Add(-n)
	l.queue.wake() // one that waits may have seen n
	l.countRefusal()
	return false
}

// exempt returns the part of live that counts only against Bounds.Max.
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

// Charge adds n that is in progress already, and so never refuses. A negative n subtracts.
func (l *Limiter) Charge(n int64) {
	if l.live.Add(n); n < 0 {
		l.queue.wake()
	}
}

// Release ends n that was acquired or charged. served says that it was finished in
// time: failures don't show how much can be done.
func (l *Limiter) Release(n int64, served bool) {
	l.live.Add(-n)
	if served {
		l.done.Add(n)
		if l.queue.stalls.Load() != 0 {
			l.queue.stalls.Store(0)
		}
	}
	l.event()
	l.queue.wake()
}

// event ends the window if it is time to. It looks at the clock only now and then.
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

// endWindow computes the next limit after a window that was so long.
func (l *Limiter) endWindow(elapsed time.Duration) {
	done, refused := l.done.Swap(0), l.refused.Swap(0)
	limit, live := l.limit.Load(), l.live.Load()-l.exempt()
	if refused == 0 && live <= limit/2 {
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
		// By Little's law this much takes target.
		goal := int64(float64(done) * float64(l.target) / float64(elapsed))
		goal = min(max(goal, l.bounds.Min), l.bounds.Max)
		l.limit.Store(stepToward(limit, goal, elapsed, smoothing))
	}
}

// stepToward returns a value between from and to, or to once elapsed reaches whole.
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

// Stats describe a limiter. Live is in progress, and Refused counts refusals since the
// start.
type Stats struct {
	Live, Limit, Refused int64
}

// Stats returns the current statistics.
func (l *Limiter) Stats() Stats {
	return Stats{Live: l.live.Load(), Limit: l.limit.Load(), Refused: l.refusedTotal.Load()}
}
