package admission

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Waiters are the reads of one port that wait for room for their answers. Hundreds of clients may
// list at the same moment, and neither etcd's nor curl try again after a refusal.
type Waiters struct {
	// unsent counts the answers that clients have yet to read.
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
	// waitersMax is below RequestBounds.Min, since they count as calls in progress.
	waitersMax = 768
	// listPatience is for how many request timeouts a list waits in a shard.
	listPatience = 3
	// shortListKeys is the highest limit of a range that does not wait: locks read such ranges.
	shortListKeys = 16
)

// listKey and streamKey are the keys of a context's Waiters.
type (
	listKey   struct{}
	streamKey struct{}
)

// IsShort reports whether a range with a limit, 0 for none, has only a few keys.
func IsShort(limit int64) bool { return limit > 0 && limit <= shortListKeys }

// ForList returns the context for a range with a limit, 0 for none. Only its first part waits: it
// holds memory from then on.
func (w *Waiters) ForList(ctx context.Context, limit int64) context.Context {
	if IsShort(limit) {
		return ctx
	}
	return context.WithValue(ctx, listKey{}, w)
}

// ForStream is ForList for a range whose parts are sent one by one. Each of them waits.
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

// Wait waits for room in a shard's limiter, and calls begin unless it returns an error. Lists use
// half of that room, and leave the rest to other reads. The answers before must also have left the
// port, or a burst would pile up there.
func (w *Waiters) Wait(ctx context.Context, shard *Limiter, begin func()) error {
	if !shard.IsWaitedFor() && shard.HasRoom(2) && w.unsent.HasRoom(1) {
		begin()
		return nil
	}
	began := false
	err := w.within(ctx, listPatience*w.timeout, func(ctx context.Context) {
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
		if err = w.refusal(err); err != nil {
			return err
		}
	}
	begin() // as one that does not wait
	return nil
}

// AwaitPort waits while the answers that clients have yet to read take all room. A read of few keys
// waits only from the highest limit on: one client that stops reading must not stop all gets.
func (w *Waiters) AwaitPort(ctx context.Context, few bool) error {
	if w.unsent.HasRoom(1) || few && w.unsent.live.Load() < w.unsent.bounds.Max {
		return nil
	}
	return w.refusal(w.within(ctx, w.timeout, func(ctx context.Context) {
		w.unsent.Wait(ctx, 1, func() {})
	}))
}

// within calls wait, unless too many wait already. Its context ends after patience, or half of
// the client's time, or when the server drains: then within returns kv.ErrStopped.
func (w *Waiters) within(
	ctx context.Context, patience time.Duration, wait func(context.Context),
) error {
	defer w.count.Add(-1)
	if w.count.Add(1) > waitersMax {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, patienceOf(ctx, patience))
	defer cancel()
	defer context.AfterFunc(w.draining, cancel)()
	if wait(ctx); w.draining.Err() != nil {
		return kv.ErrStopped
	}
	return nil
}

// patienceOf returns how long a request may wait: most, or half of its client's time.
func patienceOf(ctx context.Context, most time.Duration) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(most, time.Until(deadline)/2)
	}
	return most
}

// refusal returns the error of a read that waits no longer, nil if the port has room for it.
func (w *Waiters) refusal(err error) error {
	if err == nil && !w.unsent.HasRoom(1) {
		w.unsent.countRefusal()
		return kv.ErrTooManyRequests
	}
	return err
}
