package loadgen

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// TestPlans runs plans against a server whose calls take 10 ms.
func TestPlans(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		plan    Plan
		calls   int64
		longest time.Duration
	}{
		"closed, by total":    {Plan{Clients: 3, Total: 100}, 100, 10 * ms},
		"closed, by duration": {Plan{Clients: 3, Duration: time.Second}, 300, 10 * ms},
		"open": {
			Plan{Clients: 50, Rate: 1000, Even: true, Duration: time.Second}, 1000, 10 * ms,
		},
		// The last call is due 99 ms after the first, and starts 990 ms after it.
		"open, with a queue": {Plan{Clients: 1, Rate: 1000, Even: true, Total: 100}, 100, 901 * ms},
	} {
		synctest.Test(t, func(t *testing.T) {
			var h Histogram
			err := c.plan.Run(t.Context(), func(_ context.Context, call Call) error {
				time.Sleep(10 * ms)
				h.Add(time.Since(call.Start))
				return nil
			})
			if err != nil || h.Count() != c.calls || h.Max().Round(ms) != c.longest {
				t.Errorf("%s: %d calls, the longest %v: %v", name, h.Count(), h.Max(), err)
			}
		})
	}
}

func TestRandomArrivalsHaveTheRate(t *testing.T) {
	calls := 0
	for range (Plan{Rate: 1000, Duration: 100 * time.Second}).Arrivals() {
		calls++
	}
	if calls < 97_000 || calls > 103_000 { // nine standard deviations
		t.Errorf("%d calls, want about 100,000", calls)
	}
}

func TestFirstErrorEndsTheRun(t *testing.T) {
	failure := errors.New("wrong answer")
	for _, plan := range []Plan{{Clients: 4}, {Clients: 4, Rate: 100}} {
		synctest.Test(t, func(t *testing.T) {
			err := plan.Run(t.Context(), func(ctx context.Context, call Call) error {
				if call.Number == 3 {
					return failure
				}
				<-ctx.Done()
				return ctx.Err()
			})
			if !errors.Is(err, failure) {
				t.Errorf("%+v: %v", plan, err)
			}
		})
	}
}
