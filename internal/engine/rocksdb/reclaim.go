//go:build rocksdb

package rocksdb

import (
	"context"
	"sync"

	"github.com/miruvor/miruvor/internal/engine"
)

// reclaimer compacts spans with deleted data in the background. Its goroutine starts with the
// first deletions and ends with the engine.
type reclaimer struct {
	ctx  context.Context
	stop context.CancelFunc
	wake chan struct{}
	done sync.WaitGroup
	// deletions count as garbage until their span is compacted.
	deletions engine.Deletions

	mu      sync.Mutex
	running bool
}

func newReclaimer() *reclaimer {
	r := &reclaimer{wake: make(chan struct{}, 1)}
	r.ctx, r.stop = context.WithCancel(context.Background())
	return r
}

// Reclaim implements engine.Engine.
func (e *Engine) Reclaim(span engine.Span, deleted int64) {
	r := e.reclaimer
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.ReadOnly || deleted <= 0 || r.ctx.Err() != nil {
		return
	}
	r.deletions.Add(span, deleted)
	if !r.running {
		r.running = true
		r.done.Go(e.runReclaimer)
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// ReclaimAll implements engine.Engine.
func (e *Engine) ReclaimAll() <-chan struct{} {
	r, done := e.reclaimer, make(chan struct{})
	r.mu.Lock()
	defer r.mu.Unlock()
	if e.ReadOnly || r.ctx.Err() != nil {
		close(done)
		return done
	}
	r.done.Go(func() {
		defer close(done)
		e.reclaim(engine.Everything, r.deletions.All()...)
	})
	return done
}

// close ends the goroutines and waits for them.
func (r *reclaimer) close() {
	r.mu.Lock()
	r.stop()
	r.mu.Unlock()
	r.done.Wait()
}

func (e *Engine) runReclaimer() {
	for r := e.reclaimer; r.ctx.Err() == nil; {
		if s, ok := r.deletions.Due(e.SpanBytes); ok {
			e.reclaim(s.Span, s)
			continue
		}
		select {
		case <-r.ctx.Done():
		case <-r.wake:
		}
	}
}

// reclaim compacts a span, and then forgets the deletions in it.
func (e *Engine) reclaim(span engine.Span, freed ...engine.Deletion) {
	e.compact(e.reclaimer.ctx, span)
	for _, s := range freed {
		e.reclaimer.deletions.Add(s.Span, -s.Bytes)
	}
}
