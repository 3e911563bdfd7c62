package admission

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Waiters queues a port's reads until there is memory for their responses. Hundreds of
// clients may list at once, and neither etcd's client nor curl retries a refusal.
type Waiters struct {
	// unsent counts the response bytes that clients have not read yet.
	unsent   *Limiter
	draining context.Context
	timeout  time.Duration
	count    atomic.Int64
}

// NewWaiters returns the waiters of a port. They stop waiting when draining ends.
func NewWaiters(draining context.Context, unsent *Limiter, requestTimeout time.Duration) *Waiters {
	return &Waiters{unsent: unsent, draining: draining, timeout: requestTimeout}
}

const (
	// waitersMax is below RequestBounds.Min, since waiters count as requests in flight.
	waitersMax = 768
	// listWaitTimeouts is how long a list may queue at a shard, in request timeouts.
	listWaitTimeouts = 3
	// shortListKeys is the largest range limit that skips the queue. Lock recipes read
	// such ranges.
	shortListKeys = 16
)

// listKey and streamKey are the keys of a context's Waiters.
type (
	listKey   struct{}
	streamKey struct{}
)

// IsShort reports whether a range's limit (0 means none) allows only a few keys.
func IsShort(limit int64) bool { return limit > 0 && limit <= shortListKeys }

// ForList returns the context for a range read with the given limit (0 means none). Only
// the first page queues, because the read holds memory from then on.
func (w *Waiters) ForList(ctx context.Context, limit int64) context.Context {
	if IsShort(limit) {
		return ctx
	}
	return context.WithValue(ctx, listKey{}, w)
}

// ForStream is like ForList for a streamed range, of which every page queues.
func (w *Waiters) ForStream(ctx context.Context, limit int64) context.Context {
	if IsShort(limit) {
		return ctx
	}
	return context.WithValue(ctx, streamKey{}, w)
}

// WaitersOf returns the Waiters that a read with this context joins, nil if it does not wait.
func WaitersOf(ctx context.Context) *Waiters {
	w, ok := ctx.Value(streamKey{}).(*Waiters)
	if !ok && !kv.IsContinuation(ctx) {
		w, _ = ctx.Value(listKey{}).(*Waiters)
	}
	return w
}

// Wait queues for capacity in a shard's limiter, then calls begin or returns an error.
// Lists may use half of the capacity, leaving the rest to other reads. They also wait for
// earlier responses to drain from the port, or a burst would pile up there.
func (w *Waiters) Wait(ctx context.Context, shard *Limiter, begin func()) error {
	isNext := !shard.IsWaitedFor() && w.unsent.HasRoom(1) || w.unsent.owes(AccountOf(ctx))
	if isNext && shard.HasRoom(2) {
		begin()
		return nil
	}
	began := false
	err := w.boundedWait(ctx, listWaitTimeouts*w.timeout, func(ctx context.Context) {
		shard.Wait(ctx, 2, func() {
			if began = w.unsent.Wait(ctx, 1, func() {}); began {
				begin()
			}
		})
	})
	if began {
		return nil
	}
	if !kv.IsContinuation(ctx) {
		if err = w.refusal(ctx, err); err != nil {
			return err
		}
	}
	begin() // proceed like a read that never queued
	return nil
}

// AwaitPort applies backpressure while unread responses fill the port's limit. A short
// read waits only at Bounds.Max, so that one stalled client can't block all gets.
func (w *Waiters) AwaitPort(ctx context.Context, isShort bool) error {
	if w.hasRoom(ctx) || isShort && w.unsent.inFlight.Load() < w.unsent.bounds.Max {
		return nil
	}
	return w.refusal(ctx, w.boundedWait(ctx, w.timeout, func(ctx context.Context) {
		w.unsent.Wait(ctx, 1, func() {})
	}))
}

// hasRoom reports whether the port takes another response for a caller.
func (w *Waiters) hasRoom(ctx context.Context) bool {
	return w.unsent.HasRoom(1) || w.unsent.owes(AccountOf(ctx))
}

// boundedWait calls wait, unless the queue is full. wait's context ends after waitBudget or
// when the server drains; in the latter case the result is kv.ErrStopped.
func (w *Waiters) boundedWait(
	ctx context.Context, maxWait time.Duration, wait func(context.Context),
) error {
	defer w.count.Add(-1)
	if w.count.Add(1) > waitersMax {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, waitBudget(ctx, maxWait))
	defer cancel()
	defer context.AfterFunc(w.draining, cancel)()
	if wait(ctx); w.draining.Err() != nil {
		return kv.ErrStopped
	}
	return nil
}

// waitBudget returns maxDelay or half the time left in ctx, whichever is less.
func waitBudget(ctx context.Context, maxDelay time.Duration) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(maxDelay, time.Until(deadline)/2)
	}
	return maxDelay
}

// refusal returns the error for a read that has stopped waiting, or nil if the port now
// has capacity.
func (w *Waiters) refusal(ctx context.Context, err error) error {
	if err == nil && !w.hasRoom(ctx) {
		w.unsent.countRefusal()
		return kv.ErrTooManyRequests
	}
	return err
}
