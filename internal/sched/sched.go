// Package sched is how code that blocks gets time, chance and concurrency. Such code never holds a
// mutex while it blocks, so the simulator can run it as coroutines, from a seed.
package sched

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// Runtime is time, chance and concurrency: RealTime, or the simulator.
type Runtime interface {
	Now() time.Time
	// Sleep returns false if ctx ends first.
	Sleep(ctx context.Context, d time.Duration) bool
	// AwaitBeat is Sleep for a chore that repeats. It may end earlier: see Beat.
	AwaitBeat(ctx context.Context, period time.Duration) bool
	Random() uint64
	// Parallel runs tasks concurrently, and waits for all.
	Parallel(tasks ...func())
}

// RealTime is the Runtime of a server.
type RealTime struct{}

// Now implements Runtime.
func (RealTime) Now() time.Time { return time.Now() }

// Random implements Runtime.
func (RealTime) Random() uint64 { return rand.Uint64() }

// Sleep implements Runtime.
func (RealTime) Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// AwaitBeat implements Runtime.
func (RealTime) AwaitBeat(ctx context.Context, period time.Duration) bool {
	return AwaitBeat(ctx, period)
}

// Parallel implements Runtime.
func (RealTime) Parallel(tasks ...func()) {
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(task)
	}
	running.Wait()
}

// parallelMax is the number of concurrent calls in Each.
const parallelMax = 32

// Each calls f with 0 to n-1, several at a time, and returns one of the errors.
func Each(rt Runtime, n int, f func(i int) error) error {
	tasks := make([]func(), min(n, parallelMax))
	errs := make([]error, len(tasks))
	for t := range tasks {
		tasks[t] = func() {
			for i := t; i < n && errs[t] == nil; i += len(tasks) {
				errs[t] = f(i)
			}
		}
	}
	rt.Parallel(tasks...)
	return cmp.Or(errs...)
}
