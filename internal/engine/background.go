package engine

import (
	"context"
	"sync"
)

// Background has the goroutines that end with an engine. All methods are safe for concurrent use.
type Background struct {
	// Ctx ends with Close.
	Ctx  context.Context
	stop context.CancelFunc
	// mu keeps a goroutine from starting while Close waits.
	mu      sync.Mutex
	running sync.WaitGroup
}

// NewBackground returns one without goroutines.
func NewBackground() *Background {
	b := &Background{}
	b.Ctx, b.stop = context.WithCancel(context.Background())
	return b
}

// Go runs f on a goroutine, unless Close was called. The channel is closed once f does not run.
func (b *Background) Go(f func()) <-chan struct{} {
	done := make(chan struct{})
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.Ctx.Err() != nil {
		close(done)
		return done
	}
	b.running.Go(func() {
		defer close(done)
		f()
	})
	return done
}

// Close ends Ctx, and waits for the goroutines.
func (b *Background) Close() {
	b.mu.Lock()
	b.stop()
	b.mu.Unlock()
	b.running.Wait()
}
