package engine

import (
	"context"
	"sync"
)

// Background tracks an engine's background goroutines. All methods are safe for concurrent use.
type Background struct {
	// Ctx ends with Close.
	Ctx  context.Context
	stop context.CancelFunc
	// mu keeps a goroutine from starting while Close waits.
	mu      sync.Mutex
	running sync.WaitGroup
}

// NewBackground returns an empty Background.
func NewBackground() *Background {
	b := &Background{}
	b.Ctx, b.stop = context.WithCancel(context.Background())
	return b
}

// Go runs f on a goroutine, unless Close was called.
func (b *Background) Go(f func()) {
	if b.begin() {
		go func() {
			defer b.running.Done()
			f()
		}()
	}
}

// Do is Go on the caller's goroutine. After Close it returns the error of Ctx.
func (b *Background) Do(f func() error) error {
	if !b.begin() {
		return b.Ctx.Err()
	}
	defer b.running.Done()
	return f()
}

func (b *Background) begin() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.Ctx.Err() != nil {
		return false
	}
	b.running.Add(1)
	return true
}

// Close ends Ctx, and waits for the goroutines.
func (b *Background) Close() {
	b.mu.Lock()
	b.stop()
	b.mu.Unlock()
	b.running.Wait()
}
