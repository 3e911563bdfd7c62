//go:build rocksdb

package rocksdb

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// events counts and logs what RocksDB reports, and tells the engine's owner.
type events struct {
	log   *slog.Logger
	debug bool
	// onFlush and onFailure are the owner's callbacks; onFailure is called with the
	// first failure only.
	onFlush   func()
	onFailure func(error)
	failed    sync.Once
	manifest  *manifest
	// closing means that failures come from closing.
	closing atomic.Bool
	// ended is closed with the engine.
	ended chan struct{}
	// unflushed is roughly the size of the commits since the start of the last flush,
	// flushing the size of those that it writes.
	unflushed, flushing atomic.Int64

	counts
}

// counts holds the event counters.
type counts struct {
	flushes, compactions, compactionsFailed atomic.Int64
	stalls, failures, corruptions, reclaims atomic.Int64
	ingestedTables                          atomic.Int64
}

func newEvents(opts *engine.Options) *events {
	ev := &events{
		log: opts.Logger, onFlush: opts.OnFlush, onFailure: opts.OnFailure,
		ended: make(chan struct{}),
		debug: opts.Logger.Enabled(context.Background(), slog.LevelDebug),
	}
	if ev.onFlush == nil {
		ev.onFlush = func() {}
	}
	if ev.onFailure == nil {
		ev.onFailure = func(error) {}
	}
	return ev
}

// fail tells the owner that the engine can't be relied on any more.
func (e *events) fail(err error) {
	if e.closing.Load() {
		return
	}
	e.failed.Do(func() {
		e.log.Error("the storage engine has failed, so the node stops", "err", err)
		e.onFailure(err)
	})
}

// corrupt handles corruption found by a read or a compaction.
func (e *events) corrupt(err error) {
	e.corruptions.Add(1)
	e.fail(err)
}

// failedInBackground is called for a failed flush or compaction. RocksDB retries a
// compaction that lacks space; the files that it reads still exist.
func (e *events) failedInBackground(err error, compaction bool) {
	e.failures.Add(1)
	if compaction && errors.Is(err, syscall.ENOSPC) {
		e.log.Warn("the disk is full: a compaction failed, and is retried until there is space",
			"err", err)
		return
	}
	e.fail(fmt.Errorf("rocksdb: background work: %w", err))
}

func (e *events) flushBegins() { e.flushing.Add(e.unflushed.Swap(0)) }

func (e *events) flushEnds() {
	e.flushing.Store(0)
	e.flushes.Add(1)
	e.onFlush()
}

func (e *events) stalled(stopped bool) {
	if stopped {
		e.stalls.Add(1)
		e.log.Warn("writes are delayed: the disk is too slow")
	}
}
