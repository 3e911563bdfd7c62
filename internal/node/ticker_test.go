package node

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestQuietNodeGetsTicksInPairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 50 * time.Millisecond
		ticker := newTicker(interval)
		ticker.await(t.Context())
		began, total := time.Now(), 0
		expect := func(what string, want int) {
			t.Helper()
			got := ticker.await(t.Context())
			if total += got; want > 0 && got != want ||
				time.Since(began) != time.Duration(total)*interval {
				t.Fatalf("%s: %d ticks, and %d in %v", what, got, total, time.Since(began))
			}
		}
		for range quietTicks + 1 {
			expect("on the way to pairs", 0)
		}
		expect("quiet", 2)
		time.AfterFunc(interval*3/2, ticker.noteWrite)
		expect("a write after the first of a pair", 2)
		expect("busy", 1)
		for range quietTicks + 1 {
			expect("on the way to pairs", 0)
		}
		time.AfterFunc(interval/2, ticker.noteWrite)
		expect("a write before the first of a pair", 1)
	})
}
