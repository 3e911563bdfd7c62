package admission

import (
	"context"
	"sync/atomic"
	"time"
)

// queue is the FIFO queue of requests that wait for capacity in a Limiter.
type queue struct {
	// head is a semaphore held by the first waiter. Go wakes blocked senders in FIFO order.
	head chan struct{}
	// freed wakes the first waiter after a release.
	freed chan struct{}
	// stalls counts the stallAfter periods begun by the first waiter since a request last
	// completed. More than one means that the server has stalled.
	stalls atomic.Int32
}

func (q *queue) wake() {
	if len(q.head) > 0 {
		select {
		case q.freed <- struct{}{}:
		default:
		}
	}
}

// Wait queues until less than limit/divisor is in flight. It then calls begin, which may
// acquire, before the next waiter proceeds. It absorbs bursts of requests whose memory
// is bounded elsewhere.
//
// It returns false without calling begin if ctx ends or the server has stalled, in which
// case waiting would only delay the request's own error.
func (l *Limiter) Wait(ctx context.Context, divisor int64, begin func()) bool {
	q := &l.queue
	select {
	case q.head <- struct{}{}:
		defer func() { <-q.head }()
	case <-ctx.Done():
		return false
	}
	period := time.NewTicker(stallAfter)
	defer period.Stop()
	for q.stalls.CompareAndSwap(0, 1); !l.HasRoom(divisor); {
		if q.stalls.Load() > 1 {
			return false
		}
		select {
		case <-q.freed:
		case <-period.C:
			q.stalls.Add(1)
		case <-ctx.Done():
			return false
		}
	}
	begin()
	return true
}

// HasRoom reports whether less than limit/divisor is in flight.
func (l *Limiter) HasRoom(divisor int64) bool { return l.inFlight.Load() < l.limit.Load()/divisor }

// IsWaitedFor reports whether a request is in Wait.
func (l *Limiter) IsWaitedFor() bool { return len(l.queue.head) > 0 }

// waitBudget returns maxDelay or half the time left in ctx, whichever is less.
func waitBudget(ctx context.Context, maxDelay time.Duration) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(maxDelay, time.Until(deadline)/2)
	}
	return maxDelay
}
