package admission

import (
	"context"
	"sync/atomic"
	"time"
)

// queue is where requests wait for room in a Limiter.
type queue struct {
	// head has a token while a request is the first. Go wakes the others in their order.
	head chan struct{}
	// freed has a token after a release while one waited.
	freed chan struct{}
	// stalls counts the periods of stallAfter that the first request has begun to wait in, since
	// anything was finished. From the second on the server has stalled.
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

// Wait waits its turn until less than one part in parts of the limit is in progress. It is for
// requests that take next to no memory before they begin, so that a burst of them need not be
// refused. It then calls begin, which may acquire, before the next one has its turn.
//
// It returns false without that call if ctx ends, or if the server has stalled: to wait would only
// delay the request's own error.
func (l *Limiter) Wait(ctx context.Context, parts int64, begin func()) bool {
	q := &l.queue
	select {
	case q.head <- struct{}{}:
		defer func() { <-q.head }()
	case <-ctx.Done():
		return false
	}
	period := time.NewTicker(stallAfter)
	defer period.Stop()
	for q.stalls.CompareAndSwap(0, 1); !l.HasRoom(parts); {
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

// HasRoom reports whether less than one part in parts of the limit is in progress.
func (l *Limiter) HasRoom(parts int64) bool { return l.live.Load() < l.limit.Load()/parts }

// IsWaitedFor reports whether a request is in Wait.
func (l *Limiter) IsWaitedFor() bool { return len(l.queue.head) > 0 }
