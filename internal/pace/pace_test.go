package pace

import (
	"testing"
	"time"
)

// TestShares: work gets its share whether it asks often or once a tick, and time that was unused
// for long is not saved up.
func TestShares(t *testing.T) {
	const start, length = time.Hour, 10 * time.Second
	for _, c := range []struct {
		priority Priority
		under    Pressure
		percent  time.Duration
	}{{High, Strained, 64}, {Normal, Busy, 20}, {Low, Busy, 5}, {Low, Idle, 64}} {
		for _, interval := range []time.Duration{time.Millisecond, Burst} {
			var budget Budget
			var worked time.Duration
			for now := start; now < start+length; now += interval {
				for ; budget.Wait(now) == 0; worked += time.Millisecond {
					budget.Spend(now, c.priority.Cost(time.Millisecond, c.under))
				}
			}
			if want := length * c.percent / 100; (worked - want).Abs() > Burst {
				t.Errorf("%+v, every %v: worked for %v, want %v", c, interval, worked, want)
			}
		}
	}
}
