package archive

import (
	"context"
	"io"
	"sync/atomic"
	"time"
)

// flushRateMin is the lowest expected rate, in bytes a second, at which a destination makes a file
// durable. It shows no progress meanwhile.
const flushRateMin = 8 << 20

// watched is an Archive that tells how long a call has stalled. A timeout would not do: a call to a
// hung mount can't be interrupted. One goroutine makes the calls, and any may call stalled.
type watched struct {
	Archive
	// expected is when progress was due, nil while no call waits for the destination.
	expected atomic.Pointer[time.Time]
}

func (w *watched) stalled() time.Duration {
	if at := w.expected.Load(); at != nil {
		return max(time.Since(*at), 0)
	}
	return 0
}

func (w *watched) wait(grace time.Duration) { w.expected.Store(new(time.Now().Add(grace))) }

func (w *watched) done() { w.expected.Store(nil) }

type watchedKey struct{}

func (w *watched) begin(ctx context.Context) context.Context {
	w.wait(0)
	return context.WithValue(ctx, watchedKey{}, w)
}

// noteProgress tells the watcher of a long call, if it has one, that the destination has answered.
func noteProgress(ctx context.Context) {
	if w, ok := ctx.Value(watchedKey{}).(*watched); ok {
		if at, now := w.expected.Load(), time.Now(); at != nil && at.Before(now) {
			w.expected.CompareAndSwap(at, &now)
		}
	}
}

// List implements Archive.
func (w *watched) List(ctx context.Context) ([]File, error) {
	defer w.done()
	return w.Archive.List(w.begin(ctx))
}

// Remove implements Archive.
func (w *watched) Remove(ctx context.Context, name string) error {
	defer w.done()
	return w.Archive.Remove(w.begin(ctx), name)
}

// RemoveUnfinished implements Archive.
func (w *watched) RemoveUnfinished(ctx context.Context, of Owner, before time.Time) error {
	defer w.done()
	return w.Archive.RemoveUnfinished(w.begin(ctx), of, before)
}

// Create implements Archive. The time in which fill reads the cluster does not count.
func (w *watched) Create(
	ctx context.Context, name string, size int64, fill func(io.Writer) error,
) error {
	defer w.done()
	return w.Archive.Create(w.begin(ctx), name, size, func(to io.Writer) error {
		w.done()
		out := &watchedWriter{watcher: w, to: to}
		err := fill(out)
		w.wait(time.Duration(out.bytes/flushRateMin) * time.Second)
		return err
	})
}

type watchedWriter struct {
	watcher *watched
	to      io.Writer
	bytes   int64
}

// Write implements io.Writer.
func (w *watchedWriter) Write(p []byte) (int, error) {
	w.watcher.wait(0)
	defer w.watcher.done()
	w.bytes += int64(len(p))
	return w.to.Write(p)
}
