package pebble

import (
	"errors"
	"sync"
	"syscall"
	"time"
)

// failure is the first reason why something can't go on, once there is one.
type failure struct {
	once sync.Once
	// happened is closed when err is set.
	happened chan struct{}
	err      error
}

func newFailure() *failure { return &failure{happened: make(chan struct{})} }

// set reports whether err is the first.
func (f *failure) set(err error) (first bool) {
	f.once.Do(func() {
		f.err, first = err, true
		close(f.happened)
	})
	return first
}

// reason returns nil before the first failure.
func (f *failure) reason() error {
	select {
	case <-f.happened:
		return f.err
	default:
		return nil
	}
}

// unless calls do, and stops waiting for it when f is set: do may then block for ever.
func (f *failure) unless(do func() error) error {
	if err := f.reason(); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- do() }()
	select {
	case err := <-done:
		return err
	case <-f.happened:
		return f.err
	}
}

// lacksRoom reports whether err goes away when disk space is freed.
func lacksRoom(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

const (
	retryPauseMin = 100 * time.Millisecond
	retryPauseMax = 10 * time.Second
	// retryPauseLast is the pause until Pebble notices that it is closed.
	retryPauseLast = 10 * time.Millisecond
)

// retries slows down what Pebble tries again at once, and without end, when it has failed.
type retries struct {
	mu sync.Mutex
	// pause is the pause after the next failure, 0 if the last try succeeded; until is
	// the end of the current one.
	pause time.Duration
	until time.Time
	// over is closed to end all pauses.
	over chan struct{}
	once sync.Once
}

func newRetries() *retries { return &retries{over: make(chan struct{})} }

func (r *retries) failed() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pause = min(max(2*r.pause, retryPauseMin), retryPauseMax)
	r.until = time.Now().Add(r.pause)
}

func (r *retries) succeeded() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pause, r.until = 0, time.Time{}
}

// wait returns when it is time to try again, or after end.
func (r *retries) wait() {
	r.mu.Lock()
	left := time.Until(r.until)
	r.mu.Unlock()
	if left <= 0 {
		return
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-r.over:
		time.Sleep(min(left, retryPauseLast))
	}
}

func (r *retries) end() { r.once.Do(func() { close(r.over) }) }
