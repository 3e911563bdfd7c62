// Package loadgen is the load generator of `miruvor bench` and of the programs in bench/. It
// decides when calls start, and has a histogram for their latencies. It knows no protocol: the
// caller makes the calls.
package loadgen

import (
	"context"
	"iter"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// Plan describes a load.
type Plan struct {
	// Clients is the highest number of calls in flight.
	Clients int
	// Rate is the number of calls a second, whatever their latency (an open loop). With 0, each
	// client calls again as soon as its last call has returned (a closed loop).
	Rate float64
	// Even spaces the calls of a Rate evenly. Otherwise they are a Poisson process, like those of
	// many independent clients.
	Even bool
	// No call starts after Total calls, or is due after Duration. Zero is no bound.
	Total    int64
	Duration time.Duration
	// Until, if set, ends the load once it returns true, even if calls are overdue. Clients call
	// it concurrently.
	Until func() bool
}

// Call is one call of a load.
type Call struct {
	// Client is below Plan.Clients. The calls of one client don't overlap.
	Client int
	// Number counts the calls of all clients, from 0.
	Number int64
	// Start is the time to measure latency from. In an open loop, latency then includes the wait
	// for a free client, so that a stall counts for every call that it delays.
	Start time.Time
}

// Run calls do as planned, and returns once all calls have. The first error cancels the other
// calls' context and is returned. So is the cause if ctx ends.
func (p Plan) Run(ctx context.Context, do func(context.Context, Call) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var running sync.WaitGroup
	next := p.closedLoop()
	if p.Rate > 0 {
		due := make(chan Call)
		running.Go(func() { p.dispatch(ctx, due) })
		next = func() (Call, bool) { call, ok := <-due; return call, ok }
	}
	for client := range p.Clients {
		running.Go(func() {
			for call, ok := next(); ok && ctx.Err() == nil; call, ok = next() {
				call.Client = client
				if err := do(ctx, call); err != nil {
					cancel(err)
				}
			}
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

// Arrivals yields the number of each call of a Rate, and how long after the start it is due.
func (p Plan) Arrivals() iter.Seq2[int64, time.Duration] {
	return func(yield func(int64, time.Duration) bool) {
		intervals := 0.0
		for n := int64(0); ; n++ {
			if p.Even {
				intervals = float64(n) + 0.5
			} else {
				intervals += rand.ExpFloat64()
			}
			at := time.Duration(intervals / p.Rate * float64(time.Second))
			if !p.includes(n, at) || !yield(n, at) {
				return
			}
		}
	}
}

func (p Plan) includes(number int64, at time.Duration) bool {
	return (p.Total == 0 || number < p.Total) && (p.Duration == 0 || at < p.Duration)
}

// closedLoop returns a source of calls that are due at once.
func (p Plan) closedLoop() func() (Call, bool) {
	began := time.Now()
	var started atomic.Int64
	return func() (Call, bool) {
		if p.Until != nil && p.Until() {
			return Call{}, false
		}
		call := Call{Number: started.Add(1) - 1, Start: time.Now()}
		return call, p.includes(call.Number, call.Start.Sub(began))
	}
}

// dispatch sends each call when it is due, and closes the channel.
func (p Plan) dispatch(ctx context.Context, due chan<- Call) {
	defer close(due)
	began := time.Now()
	var woke time.Duration // a timer that fires late is not the server's latency
	for n, at := range p.Arrivals() {
		if wait := at - time.Since(began); wait > 0 {
			select {
			case <-time.After(wait):
				woke = time.Since(began)
			case <-ctx.Done():
				return
			}
		}
		if p.Until != nil && p.Until() {
			return
		}
		select {
		case due <- Call{Number: n, Start: began.Add(max(at, woke))}:
		case <-ctx.Done():
			return
		}
	}
}
