package node

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// failure has the error that stops the node.
type failure struct {
	// path is the data directory.
	path string
	once sync.Once
	// working ends with the error as its cause.
	working    context.Context
	endWorking context.CancelCauseFunc
	// failed holds the error until somebody receives it.
	failed chan error
	// engineDown is closed when the engine or a worker has failed, and may not answer any more.
	// engineErr is set before.
	engineOnce sync.Once
	engineDown chan struct{}
	engineErr  error
}

func newFailure(path string) *failure {
	f := &failure{path: path, failed: make(chan error, 1), engineDown: make(chan struct{})}
	f.working, f.endWorking = context.WithCancelCause(context.Background())
	return f
}

// cause returns the error, also after somebody has received it.
func (f *failure) cause() error { return context.Cause(f.working) }

// fail stops the node with an error. The first error counts, as it may cause the
// others.
func (f *failure) fail(err error) {
	f.once.Do(func() {
		f.endWorking(err)
		f.failed <- datadir.ExplainDisk(f.path, err)
	})
}

// engineFailed reports a failure of the engine, after which it may not even be closed.
func (f *failure) engineFailed(err error) {
	f.fail(fmt.Errorf("engine: %w", err))
	f.markDown(err)
}

func (f *failure) markDown(err error) {
	f.engineOnce.Do(func() {
		f.engineErr = err
		close(f.engineDown)
	})
}

// recoverPanic is deferred by goroutines that run a worker: see Config.RecoverPanics.
func (r *resources) recoverPanic() {
	if !r.cfg.RecoverPanics {
		return
	}
	reason := recover()
	if reason == nil {
		return
	}
	err := fmt.Errorf("%v", reason)
	r.log.Error("a worker has failed, so the node stops", "err", err,
		"stack", string(debug.Stack()))
	r.fail(err)
	r.markDown(err)
	for _, t := range r.threads.get() {
		t.inbox.close()
		t.refuseAll()
	}
}

// Failed delivers the error after which the node can't continue. Its owner should
// then stop it. If nobody receives it, Stop returns it.
func (f *failure) Failed() <-chan error { return f.failed }

// untaken returns the failure that nobody has received from Failed.
func (f *failure) untaken() error {
	select {
	case err := <-f.failed:
		return err
	default:
		return nil
	}
}

func (f *failure) hasEngineFailed() bool {
	select {
	case <-f.engineDown:
		return true
	default:
		return false
	}
}

// errStopped returns the error for a request that the node no longer serves. It names
// the engine's failure, if that is the cause.
func (f *failure) errStopped() error {
	if f.hasEngineFailed() {
		return fmt.Errorf("%w: %w", kv.ErrStopped, f.engineErr)
	}
	return kv.ErrStopped
}
