package node

import (
	"fmt"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// failure has the error that stops the node.
type failure struct {
	// path is the data directory.
	path string
	once sync.Once
	// failed holds the error until somebody receives it.
	failed chan error
	// engineDown is closed when the engine has failed, and may not answer any more.
	// engineErr is set before.
	engineDown chan struct{}
	engineErr  error
}

// fail stops the node with an error. The first error counts, as it may cause the
// others.
func (f *failure) fail(err error) {
	f.once.Do(func() { f.failed <- datadir.ExplainDisk(f.path, err) })
}

// engineFailed reports a failure of the engine, after which it may not even be closed.
// It is called once.
func (f *failure) engineFailed(err error) {
	f.fail(fmt.Errorf("engine: %w", err))
	f.engineErr = err
	close(f.engineDown)
}

// Failed delivers the error after which the node can't continue. The process should
// then stop. If nobody receives it, Stop returns it.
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
