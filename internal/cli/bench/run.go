package bench

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/loadgen"
)

// progressPause is the interval between progress reports.
const progressPause = 200 * time.Millisecond

// Phase is a part of a load.
type Phase string

// The phases, in their order.
const (
	Fill    Phase = "fill"
	Measure Phase = "measure"
)

// Progress tells how far a load is.
type Progress struct {
	Phase Phase
	// Done of Total operations are over; if a time was set and no number,
	// Total is 0.
	Done, Total int64
	// Elapsed is the time since the phase began.
	Elapsed time.Duration
}

// Run puts the load on the targets. It calls progress, which may be nil, now and then
// from its own goroutine. When ctx ends early the report tells what was measured until
// then, and the error is ctx.Err().
//
// Operations that fail are counted, not returned. Only when the keys cannot be
// put before the measurement the error says so. The config must be valid.
func Run(ctx context.Context, config Config, progress func(Progress)) (Report, error) {
	if progress == nil {
		progress = func(Progress) {}
	}
	clients := newClients(&config)
	for _, c := range clients {
		defer c.transport.CloseIdleConnections()
	}
	filled, measured, took := &tally{}, &tally{}, time.Second
	var err error
	if config.fills() {
		plan := loadgen.Plan{Clients: config.Clients, Total: int64(config.Keys)}
		err = runPhase(ctx, Fill, plan, progress, func(call loadgen.Call) error {
			return clients[call.Client].fill(ctx, filled, call)
		})
	}
	if err == nil {
		plan := loadgen.Plan{
			Clients: config.Clients, Rate: float64(config.Rate),
			Total: config.Total, Duration: config.Duration,
		}
		began := time.Now()
		if config.Duration > 0 { // also ends a rate that the cluster can't sustain
			plan.Until = func() bool { return time.Since(began) >= config.Duration }
		}
		err = runPhase(ctx, Measure, plan, progress, func(call loadgen.Call) error {
			c := clients[call.Client]
			read, key := config.reads(c.random.Uint64()), c.random.IntN(config.Keys)
			c.operate(ctx, measured, call.Start, read, key)
			return nil
		})
		if took = time.Since(began); err == nil {
			took = max(took, config.Duration) // at a low rate, the last call comes early
		}
	}
	report := newReport(&config, measured, took)
	report.Wrote = filled.wrote.Load() || measured.wrote.Load()
	report.Unsure = filled.unsure.Load() || measured.unsure.Load()
	return report, cmp.Or(ctx.Err(), err)
}

// fillTries is how often the put of a key is tried before the measurement.
const fillTries = 5

// fill puts the key with the call's number.
func (c *client) fill(ctx context.Context, t *tally, call loadgen.Call) error {
	for range fillTries {
		if c.operate(ctx, t, call.Start, false, int(call.Number)) {
			return nil
		}
	}
	return fmt.Errorf("writing test keys failed: %s", t.failures())
}

// runPhase runs a plan, and reports its progress.
func runPhase(
	ctx context.Context, phase Phase, plan loadgen.Plan, progress func(Progress),
	do func(loadgen.Call) error,
) error {
	began, ended := time.Now(), make(chan error)
	var done atomic.Int64
	go func() {
		ended <- plan.Run(ctx, func(_ context.Context, call loadgen.Call) error {
			defer done.Add(1)
			return do(call)
		})
	}()
	for {
		progress(Progress{phase, done.Load(), plan.Total, time.Since(began)})
		select {
		case <-time.After(progressPause):
		case err := <-ended:
			return err
		}
	}
}
