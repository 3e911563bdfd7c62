package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/internal/loadgen"
)

// step has a cluster hold the present population for a while. In the middle of it, the
// history before it is compacted.
func step(
	ctx context.Context, o *options, c *cluster.Cluster, a *apiServer, p *population,
) (*row, error) {
	before, err := a.revision(ctx)
	if err != nil {
		return nil, err
	}
	cpu, err := c.CPU()
	if err != nil {
		return nil, err
	}
	f, began := newFigures(), time.Now()
	a.figures.Store(f)
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var running sync.WaitGroup
	for _, t := range tasks(a, p) {
		running.Go(func() { t.repeat(ctx, f, o.length) })
	}
	running.Go(func() {
		select {
		case <-time.After(o.length / 2):
			f.failed(a.compact(ctx, before))
		case <-ctx.Done():
		}
	})
	running.Wait()
	took := time.Since(began)
	after, err := c.CPU()
	resident, err2 := c.Resident()
	if err := errors.Join(err, err2); err != nil {
		return nil, err
	}
	f.failed(a.hearAll(ctx))
	r := f.row(took)
	r.Objects = len(p.nodes) * (2 + p.podsPerNode)
	r.CPUs = (after - cpu).Seconds() / took.Seconds()
	r.MemoryBytes = slices.Max(resident)
	return r, ctx.Err()
}

// callsMax bounds the calls of one task that are in flight.
const callsMax = 10_000

// repeat runs a task at its rate, and returns once all its calls have.
func (t *task) repeat(ctx context.Context, f *figures, length time.Duration) {
	plan := loadgen.Plan{
		Clients: min(1+int(t.perSecond*length.Seconds()), callsMax),
		Rate:    t.perSecond, Even: true, Duration: length,
	}
	f.failed(plan.Run(ctx, func(ctx context.Context, call loadgen.Call) error {
		f.failed(t.do(ctx, int(call.Number)))
		return nil
	}))
}

// hearAll waits until all caches have heard of everything.
func (a *apiServer) hearAll(ctx context.Context) error {
	for _, c := range a.caches {
		if err := a.readCache(ctx, c); err != nil {
			return err
		}
	}
	return nil
}
