package admission

import (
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
				if !l.Wait(t.Context(), 2, begin) {
					t.Errorf("%d is refused", i)
				}
				time.Sleep(time.Second / 2)
				l.Release(50, true)
			})
			synctest.Wait()
		}
		if !l.Acquire(10) {
			t.Error("those that wait leave no room for others")
		}
		l.Release(10, true)
		all.Wait()
		if took := time.Since(began); took != 3*time.Second || !slices.IsSorted(order) {
			t.Errorf("they began in the order %v, and took %v", order, took)
		}
	})
}

// Nobody waits for a server that finishes nothing, until it does again.
func TestWaitEndsWithStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := New(fixedBounds, time.Second, time.Now)
		l.Charge(110)
		for i, want := range []time.Duration{stallAfter, 0, stallAfter} {
			began := time.Now()
			time.AfterFunc(stallAfter/2, func() { l.Release(0, false) }) // failures don't count
			ok := l.Wait(t.Context(), 1, func() { t.Error("it begins") })
			if ok || time.Since(began) != want {
				t.Errorf("the request %d waited %v", i, time.Since(began))
			}
			l.Release(1, i == 1)
		}
	})
}
