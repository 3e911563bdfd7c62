package nodelog

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// queueBytesMax bounds the lines that wait for a reader.
	queueBytesMax = 1 << 20
	// retryInterval is how often an idle log retries the note about dropped lines.
	retryInterval = 5 * time.Second
	// wouldBlockPause is the pause after EAGAIN.
	wouldBlockPause = 20 * time.Millisecond
	// closeStallTimeout limits how long Close waits without progress, and closeTimeout
	// how long in total.
	closeStallTimeout = time.Second
	closeTimeout      = 5 * time.Second
)

// Form makes a handler that writes lines to w, each with one call.
type Form func(w io.Writer) slog.Handler

// Log writes lines in the background. It is safe for concurrent use. Use New.
type Log struct {
	out   *output
	form  Form
	limit *limiter

	mu    sync.Mutex
	queue []line
	bytes int
	// missing counts the lines that were dropped since the last queued one.
	missing int
	closing bool
	// wake has a token when there is something to do; done is closed at the end.
	wake, done chan struct{}

	// written counts lines that got through, unread those that did not.
	written, unread atomic.Int64
}

// line is a queued line, with the number of lines that are missing before it.
type line struct {
	missing int
	text    []byte
}

// New returns a Log that writes lines to w. form formats its notes about missing lines.
// Close it at the end of the process.
func New(w io.Writer, form Form) *Log {
	l := &Log{
		out: &output{w: newRedirect(w)}, form: form, limit: newLimiter(),
		wake: make(chan struct{}, 1), done: make(chan struct{}),
	}
	go l.run()
	return l
}

// Handler returns a handler that writes to w, which is l or passes lines on to l.
// Messages must be constant, with facts as attributes: lines with the same message count
// as repeats.
func (l *Log) Handler(w io.Writer) slog.Handler {
	return &limited{next: l.form(w), limit: l.limit}
}

// Write implements io.Writer. It queues p, which must be whole lines, or drops it if the
// queue is full. It never blocks or fails.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closing || l.bytes+len(p) > queueBytesMax {
		l.missing++
		l.unread.Add(1)
		return len(p), nil
	}
	l.queue = append(l.queue, line{missing: l.missing, text: bytes.Clone(p)})
	l.bytes += len(p)
	l.missing = 0
	l.notify()
	return len(p), nil
}

func (l *Log) notify() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Close writes the queued lines, as long as somebody reads them. Later lines are lost.
func (l *Log) Close() {
	l.limit.flush()
	l.mu.Lock()
	l.closing = true
	l.notify()
	l.mu.Unlock()
	last := time.After(closeTimeout)
	for {
		before := l.written.Load()
		select {
		case <-l.done:
			return
		case <-last:
			return
		case <-time.After(closeStallTimeout):
			if l.written.Load() == before {
				return
			}
		}
	}
}

// run writes until Close. It outlives Close if a write does.
func (l *Log) run() {
	defer close(l.done)
	missing := 0
	for {
		next, closing := l.next()
		missing += next.missing
		switch {
		case next.text != nil:
			if l.write(missing, next.text) {
				missing = 0
			} else {
				missing++
				l.unread.Add(1)
			}
			continue
		case missing > 0 && l.write(missing, nil):
			missing = 0
		}
		if closing {
			return
		}
		l.waitForWork(missing > 0)
	}
}

// next removes and returns the next line. If the queue is empty, the line has no text,
// but may count missing ones.
func (l *Log) next() (next line, closing bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		next.missing, l.missing = l.missing, 0
		return next, l.closing
	}
	next, l.queue[0] = l.queue[0], line{}
	l.queue = l.queue[1:]
	l.bytes -= len(next.text)
	return next, false
}

// waitForWork waits for something to do.
func (l *Log) waitForWork(again bool) {
	if !again {
		<-l.wake
		return
	}
	timer := time.NewTimer(retryInterval)
	defer timer.Stop()
	select {
	case <-l.wake:
	case <-timer.C:
	}
}

// write writes text, after a note about missing lines if there are any. It reports
// whether text got through.
func (l *Log) write(missing int, text []byte) bool {
	if missing > 0 {
		text = append(l.note(missing), text...)
	}
	if l.out.write(text, missing > 0) != nil {
		return false
	}
	l.written.Add(1)
	return true
}

// note returns a line that says how many lines are missing.
func (l *Log) note(missing int) []byte {
	var text bytes.Buffer
	r := slog.NewRecord(time.Now(), slog.LevelWarn,
		"lines are missing here: the log could not be written", 0)
	r.AddAttrs(slog.Int("lines", missing))
	_ = l.form(&text).Handle(context.Background(), r) // a buffer takes everything
	return text.Bytes()
}

// output is the writer that gets the lines.
type output struct {
	w io.Writer
	// open is true if the output ends in the middle of a line, and torn if that line's
	// write failed.
	open, torn bool
}

// write writes text, retrying on EAGAIN. It starts a new line first if necessary.
func (o *output) write(text []byte, ownLine bool) error {
	if o.torn || o.open && ownLine {
		text = append([]byte("\n"), text...)
	}
	for {
		n, err := o.w.Write(text)
		if n > 0 {
			o.open = text[n-1] != '\n'
		}
		text = text[n:]
		if !errors.Is(err, syscall.EAGAIN) {
			o.torn = o.open && err != nil
			return err
		}
		time.Sleep(wouldBlockPause) // somebody made the descriptor non-blocking
	}
}
