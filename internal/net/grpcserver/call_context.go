package grpcserver

import (
	"context"
	"slices"
	"sync"
	"time"
)

// callContext is the context of a call. It ends when cancel is called, which the connection does
// at the deadline. Its values come from a context that many calls share. The channel is made only
// when Done is called.
type callContext struct {
	values   context.Context
	deadline time.Time

	mu   sync.Mutex
	err  error
	done chan struct{}
	// afterFuncs are called when the context ends.
	afterFuncs []*func()
}

// Deadline implements context.Context.
func (l *callContext) Deadline() (deadline time.Time, ok bool) {
	return l.deadline, !l.deadline.IsZero()
}

// Done implements context.Context.
func (l *callContext) Done() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.done != nil {
		return l.done
	}
	l.done = make(chan struct{})
	if l.err != nil {
		close(l.done)
	}
	return l.done
}

// Err implements context.Context.
func (l *callContext) Err() error {
	l.mu.Lock()
	err := l.err
	if err == nil && !l.deadline.IsZero() && time.Until(l.deadline) <= 0 {
		err = context.DeadlineExceeded
	}
	ended := l.err != nil
	l.mu.Unlock()
	if err != nil && !ended {
		l.cancel(err)
		return l.Err()
	}
	return err
}

// Value implements context.Context.
func (l *callContext) Value(key any) any { return l.values.Value(key) }

// AfterFunc calls f when the context ends, unless stop is called before. Package
// context uses it for derived contexts, which would need a goroutine each otherwise.
func (l *callContext) AfterFunc(f func()) (stop func() bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		go f()
		return func() bool { return false }
	}
	call := &f
	l.afterFuncs = append(l.afterFuncs, call)
	return func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		i := slices.Index(l.afterFuncs, call)
		if i >= 0 {
			l.afterFuncs = slices.Delete(l.afterFuncs, i, i+1)
		}
		return i >= 0
	}
}

// cancel ends the context with an error. Only the first call has an effect.
func (l *callContext) cancel(err error) {
	l.mu.Lock()
	if l.err != nil {
		l.mu.Unlock()
		return
	}
	l.err = err
	if l.done != nil {
		close(l.done)
	}
	after := l.afterFuncs
	l.afterFuncs = nil
	l.mu.Unlock()
	for _, f := range after {
		(*f)()
	}
}
