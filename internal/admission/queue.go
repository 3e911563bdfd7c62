package admission

import (
	"context"
	"time"
)

// queue is where requests wait for room in a Limiter.
type queue struct {
	// head has a token while a request is the first. Go wakes the others in their order.
	head chan struct{}
	// freed has a token after a release while one waited.
	freed chan struct{}
}

func newQueue() queue { return queue{head: make(chan struct{}, 1), freed: make(chan struct{}, 1)} }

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
// refused. It calls begin, which may charge the limiter, before the next one has its turn.
//
// It returns false after patience, or half of the time that ctx has left: the caller needs the
// rest.
func (l *Limiter) Wait(
	ctx context.Context, parts int64, patience time.Duration, begin func(),
) bool {
	hasRoom := func() bool { return l.live.Load() < l.limit.Load()/parts }
	if len(l.queue.head) == 0 && hasRoom() {
		begin()
		return true
	}
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	select {
	case l.queue.head <- struct{}{}:
		defer func() { <-l.queue.head }()
	case <-ctx.Done():
		return l.refuse()
	}
	for !hasRoom() {
		select {
		case <-l.queue.freed:
		case <-ctx.Done():
			return l.refuse()
		}
	}
	begin()
	return true
}
