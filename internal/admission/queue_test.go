package admission

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var fixedBounds = Bounds{Min: 100, Stalled: 100, Default: 100, Max: 100}

// A burst begins in its order, as many at a time as fit into its part of the limit.
func TestWaitTakesTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(fixedBounds, time.Second, time.Now)
		var order []int
		var all sync.WaitGroup
		began := time.Now()
		for i := range 6 {
			all.Go(func() {
				begin := func() { order = append(order, i); l.Charge(50) }
				if !l.Wait(t.Context(), 2, time.Minute, begin) {
					t.Errorf("%d is refused", i)
				}
				time.Sleep(time.Second)
				l.Release(50, true)
			})
			synctest.Wait()
		}
		if !l.Acquire(10) {
			t.Error("those that wait leave no room for others")
		}
		l.Release(10, true)
		all.Wait()
		if took := time.Since(began); took != 6*time.Second || !slices.IsSorted(order) {
			t.Errorf("they began in the order %v, and took %v", order, took)
		}
	})
}

func TestWaitGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(fixedBounds, time.Second, time.Now)
		l.Charge(100)
		for timeout, want := range map[time.Duration]time.Duration{
			time.Hour: 5 * time.Second, 4 * time.Second: 2 * time.Second,
		} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			began := time.Now()
			if l.Wait(ctx, 1, 5*time.Second, func() { t.Error("it begins") }) ||
				time.Since(began) != want {
				t.Errorf("with a timeout of %v it waited %v", timeout, time.Since(began))
			}
			cancel()
		}
		if got := l.Stats().Refused; got != 2 {
			t.Errorf("%d are counted as refused", got)
		}
	})
}
