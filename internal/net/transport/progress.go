package transport

import (
	"io"
	"time"
)

// receivingPayload marks an idle frame whose sender is getting the bytes of a long frame. The
// writer of that frame can't tell: the buffers of the kernel or of a proxy take all of it at once.
const receivingPayload = "\x01"

// reportsPerIdle is how often progress is reported within Timing.Idle.
const reportsPerIdle = 5

// progressReader notices that a frame arrives slowly.
type progressReader struct {
	from     io.Reader
	interval time.Duration
	// due gets a signal after each interval in which a part of the same frame has arrived.
	due chan struct{}
	// since is the start of the interval, zero at the start of a frame.
	since time.Time
}

// nextFrame returns the reader for the next frame of from.
func (r *progressReader) nextFrame(from io.Reader) io.Reader {
	r.from, r.since = from, time.Time{}
	return r
}

func (r *progressReader) Read(p []byte) (int, error) {
	n, err := r.from.Read(p)
	switch {
	case n == len(p):
	case r.since.IsZero():
		r.since = time.Now()
	case time.Since(r.since) >= r.interval:
		r.since = time.Now()
		select {
		case r.due <- struct{}{}:
		default:
		}
	}
	return n, err
}

// noteProgress takes the peer's report, and gives a write in progress more time. Its share of a
// saturated link may be small, and a new connection would send the same bytes again.
func (c *conn) noteProgress() {
	now := time.Now()
	c.receivingAt.Store(int64(now.Sub(c.madeAt)))
	_ = c.renewWriteDeadline(now) // it fails if the connection has
}

// isAdvancing reports whether a frame is in flight, and either end has seen it make progress
// within Timing.Idle.
func (c *conn) isAdvancing() bool {
	at := max(c.stepAt.Load(), c.receivingAt.Load())
	return at != noStep && time.Since(c.madeAt)-time.Duration(at) < c.timing.Idle
}
