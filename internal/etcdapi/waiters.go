package etcdapi

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// waiters are the reads that wait for room for their answers. Hundreds of clients may list at the
// same moment, and etcd's don't try again after a refusal.
type waiters struct {
	// unsent counts the answers that clients have yet to read.
	unsent   *admission.Limiter
	draining context.Context
	timeout  time.Duration
	count    atomic.Int64
}

var _ admission.Waiter = (*waiters)(nil)

const (
	// waitersMax is below admission.RequestBounds.Min, since they count as calls in progress.
	waitersMax = 768
	// listPatience is for how many request timeouts a list waits in a shard.
	listPatience = 3
	// shortListKeys is the highest limit of a range that does not wait: locks read such ranges.
	shortListKeys = 16
)

// forList returns the context for a range with a limit, 0 for none.
func (w *waiters) forList(ctx context.Context, limit int64) context.Context {
	if limit > 0 && limit <= shortListKeys {
		return ctx
	}
	return admission.WithWaiter(ctx, w)
}

// Wait implements admission.Waiter. Lists use half of a shard's room, and leave the rest to other
// reads. The answers before must also have left the port, or a burst would pile up there.
func (w *waiters) Wait(ctx context.Context, shard *admission.Limiter, begin func()) error {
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
	if err = w.refusal(err); err == nil {
		begin() // as one that does not wait
	}
	return err
}

// awaitPort waits while the answers that clients have yet to read take all room.
func (w *waiters) awaitPort(ctx context.Context) error {
	if w.unsent.HasRoom(1) {
		return nil
	}
	return w.refusal(w.within(ctx, w.timeout, func(ctx context.Context) {
		w.unsent.Wait(ctx, 1, func() {})
	}))
}

// within calls wait, unless too many wait already. Its context ends after patience, or half of
// the client's time, or when the server drains: then within returns kv.ErrStopped.
func (w *waiters) within(
	ctx context.Context, patience time.Duration, wait func(context.Context),
) error {
	defer w.count.Add(-1)
	if w.count.Add(1) > waitersMax {
		return nil
	}
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	defer context.AfterFunc(w.draining, cancel)()
	if wait(ctx); w.draining.Err() != nil {
		return kv.ErrStopped
	}
	return nil
}

// refusal returns the error of a read that waits no longer, nil if the port has room for it.
func (w *waiters) refusal(err error) error {
	if err == nil && !w.unsent.Acquire(0) {
		return kv.ErrTooManyRequests
	}
	return err
}
