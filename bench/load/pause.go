package load

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/loadgen"
)

const (
	// PauseRate is the number of puts that Pause starts in a second.
	PauseRate = 200
	// pausePutTimeout is etcdctl's. There are clients enough that no put waits for an earlier one.
	pausePutTimeout = 5 * time.Second
	pauseClients    = 6 * PauseRate
	// The fault comes between one and two pauseLeads after the start, at any phase of a heartbeat.
	pauseLead = 300 * time.Millisecond
	pauseMax  = time.Minute
)

// Pause puts keys, causes a fault, and returns the longest time without an acknowledgement. It goes
// on for length once a put that began after the fault has succeeded.
//
// No put waits for another, and those that fail are ignored. A client that waited would measure
// its own timeout whenever a put is lost.
func (c *Client) Pause(
	ctx context.Context, length time.Duration, fault func() error,
) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, pauseMax+length)
	acks := &acknowledgements{}
	var putting sync.WaitGroup
	defer putting.Wait()
	defer cancel()
	putting.Go(func() { c.putSteadily(ctx, acks) })

	if !acks.await(ctx, time.Now()) || !sleep(ctx, pauseLead+rand.N(pauseLead)) {
		return 0, acks.failure(ctx, "before")
	}
	if err := fault(); err != nil {
		return 0, err
	}
	if !acks.await(ctx, time.Now()) || !sleep(ctx, length) || !acks.await(ctx, time.Now()) {
		return 0, acks.failure(ctx, "after")
	}
	return acks.longestGap(), nil
}

// putSteadily returns when ctx ends.
func (c *Client) putSteadily(ctx context.Context, acks *acknowledgements) {
	sources := newSources(c.shape, pauseClients)
	plan := loadgen.Plan{Clients: pauseClients, Rate: PauseRate, Even: true}
	_ = plan.Run(ctx, func(ctx context.Context, call loadgen.Call) error {
		ctx, cancel := context.WithTimeout(ctx, pausePutTimeout)
		defer cancel()
		var request Request
		nextPut(sources[call.Client], &request)
		_, err := c.call(ctx, int(call.Number), &request)
		acks.add(call.Start, time.Now(), err)
		return nil
	})
}

// acknowledgements follows the answers to puts. It is safe for concurrent use.
type acknowledgements struct {
	mu sync.Mutex
	// began is the latest start of an acknowledged put, and last the latest acknowledgement.
	began, last time.Time
	gap         time.Duration
	lastErr     error
}

func (a *acknowledgements) add(began, answered time.Time, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err != nil {
		a.lastErr = err
		return
	}
	if !a.last.IsZero() {
		a.gap = max(a.gap, answered.Sub(a.last))
	}
	if answered.After(a.last) {
		a.last = answered
	}
	if began.After(a.began) {
		a.began = began
	}
}

// await waits for the acknowledgement of a put that began after a time. It reports false if ctx
// ends first.
func (a *acknowledgements) await(ctx context.Context, after time.Time) bool {
	for sleep(ctx, time.Second/PauseRate) {
		a.mu.Lock()
		began := a.began
		a.mu.Unlock()
		if began.After(after) {
			return true
		}
	}
	return false
}

func (a *acknowledgements) longestGap() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.gap
}

func (a *acknowledgements) failure(ctx context.Context, when string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	err := errors.Join(ctx.Err(), a.lastErr)
	return fmt.Errorf("load: no put succeeds %s the fault: %w", when, err)
}

// sleep reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
