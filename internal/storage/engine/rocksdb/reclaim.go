//go:build rocksdb

package rocksdb

import (
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// reclaimer compacts spans with deleted data in the background. Its goroutine starts with the
// first deletions and ends with the engine.
type reclaimer struct {
	*engine.Background
	wake    chan struct{}
	running atomic.Bool
	// deletions count as garbage until their span is compacted.
	deletions engine.Deletions
}

func newReclaimer() *reclaimer {
	return &reclaimer{Background: engine.NewBackground(), wake: make(chan struct{}, 1)}
}

// Reclaim implements engine.Engine.
func (e *Engine) Reclaim(span engine.Span, deleted int64) {
	r := e.reclaimer
	if e.ReadOnly || deleted <= 0 {
		return
	}
	if r.deletions.Add(span, deleted); !r.running.Swap(true) {
		r.Go(e.runReclaimer)
	}
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// ReclaimAll implements engine.Engine.
func (e *Engine) ReclaimAll() error {
	if e.ReadOnly {
		return nil
	}
	return e.reclaimer.Do(func() error {
		return e.reclaim(engine.Everything, e.reclaimer.deletions.All()...)
	})
}

func (e *Engine) runReclaimer() {
	for r := e.reclaimer; r.Ctx.Err() == nil; {
		if s, ok := r.deletions.Due(e.SpanBytes); ok {
			if err := e.reclaim(s.Span, s); err != nil && r.Ctx.Err() == nil {
				e.events.log.Warn("the disk space of deleted keys can't be freed yet", "err", err)
			}
			continue
		}
		select {
		case <-r.Ctx.Done():
		case <-r.wake:
		}
	}
}

// reclaim compacts a span, and then forgets the deletions in it, also if that failed.
func (e *Engine) reclaim(span engine.Span, freed ...engine.Deletion) error {
	err := e.compact(e.reclaimer.Ctx, span)
	for _, s := range freed {
		e.reclaimer.deletions.Add(s.Span, -s.Bytes)
	}
	return err
}
