package admission

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

func newTestWaiters(draining context.Context) (w *Waiters, shard *Limiter) {
	bounds := Bounds{Min: 100, Stalled: 100, Default: 100, Max: 100}
	limiter := func() *Limiter { return New(bounds, time.Second, time.Now) }
	return NewWaiters(draining, limiter(), 5*time.Second), limiter()
}

// A burst of lists is answered in full, and no faster than its clients read.
func TestBurstDoesNotPileUpAtThePort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, shard := newTestWaiters(t.Context())
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() {
				if err := w.Wait(t.Context(), shard, func() { shard.Charge(10) }); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Millisecond)
				w.unsent.Charge(10)
				shard.Release(10, true)
				if live := w.unsent.Stats().Live; live > 150 {
					t.Errorf("the port holds %d", live)
				}
				time.Sleep(500 * time.Millisecond)
				w.unsent.Release(10, true)
			})
			synctest.Wait()
		}
		all.Wait()
	})
}

// Lists for a shard that finishes nothing soon go on as if they did not wait, and so do those
// beyond the bound.
func TestListsDoNotWaitForStalledShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, shard := newTestWaiters(t.Context())
		shard.Charge(50)
		var begun atomic.Int64
		for range waitersMax + 10 {
			go func() { _ = w.Wait(t.Context(), shard, func() { begun.Add(1) }) }()
		}
		if synctest.Wait(); begun.Load() != 10 {
			t.Errorf("%d begin at once", begun.Load())
		}
		time.Sleep(time.Second)
		if synctest.Wait(); begun.Load() != waitersMax+10 {
			t.Errorf("%d have begun after a second", begun.Load())
		}
	})
}

func TestEndsOfWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		draining, drain := context.WithCancel(t.Context())
		w, _ := newTestWaiters(draining)
		w.unsent.Charge(100)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		err, took := w.AwaitPort(ctx, false), time.Since(began)
		if !errors.Is(err, kv.ErrTooManyRequests) || took != time.Second/2 {
			t.Errorf("with a second of time: %v after %v", err, took)
		}
		time.AfterFunc(time.Millisecond, drain)
		if err := w.AwaitPort(t.Context(), false); !errors.Is(err, kv.ErrStopped) {
			t.Errorf("while the server drains: %v", err)
		}
	})
}

// Unread answers keep gets out only once they hold as much as is ever allowed.
func TestGetsPassUnreadAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWaiters(t.Context(), New(ReadBytes, target, time.Now), time.Second)
		w.unsent.Charge(ReadBytes.Max - 1)
		get, list := w.AwaitPort(t.Context(), true), w.AwaitPort(t.Context(), false)
		if get != nil || !errors.Is(list, kv.ErrTooManyRequests) {
			t.Errorf("a get has %v, a list %v", get, list)
		}
		w.unsent.Charge(1)
		if err := w.AwaitPort(t.Context(), true); !errors.Is(err, kv.ErrTooManyRequests) {
			t.Errorf("at the highest limit a get has %v", err)
		}
	})
}

// Only the first part of a list waits. Each part of a stream does, and only its first is refused.
func TestWhichPartsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, shard := newTestWaiters(t.Context())
		list, stream := w.ForList(t.Context(), 0), w.ForStream(t.Context(), 0)
		rest := kv.WithContinuation(stream)
		if WaitersOf(list) != w || WaitersOf(stream) != w || WaitersOf(rest) != w {
			t.Error("a list, or a part of a stream, does not wait")
		}
		short := w.ForList(t.Context(), 1)
		if WaitersOf(kv.WithContinuation(list)) != nil || WaitersOf(short) != nil {
			t.Error("the rest of a list waits, or a short range")
		}
		w.unsent.Charge(100)
		begun := 0
		if err := w.Wait(stream, shard, func() { begun++ }); err == nil {
			t.Error("a stream begins at a full port")
		}
		if err := w.Wait(rest, shard, func() { begun++ }); err != nil || begun != 1 {
			t.Errorf("its rest ends with %v, and %d have begun", err, begun)
		}
	})
}
