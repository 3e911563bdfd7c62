package gateway

import (
	"net/http"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// unsentBytesMax is the total of other clients' unsent responses above which a
	// stalled client is disconnected.
	unsentBytesMax = 64 << 20
	// A client is stalled if it does not read partBytes within stalledAfter. That timeout
	// shrinks, down to stalledAfterMin, as the other responses outgrow unsentBytesMax.
	partBytes       = 64 << 10
	stalledAfter    = 10 * time.Second
	stalledAfterMin = 2 * time.Second
	checkEvery      = time.Second
)

// countingWriter accounts for a long response until the client has read it. The whole
// response is in memory, and the gRPC limiters stop counting it once it reaches the
// gateway.
type countingWriter struct {
	http.ResponseWriter
	// unsent is the total over all clients.
	unsent *atomic.Int64
}

// Unwrap is for http.ResponseController.
func (a countingWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// Write implements http.ResponseWriter.
func (a countingWriter) Write(b []byte) (int, error) {
	if len(b) <= partBytes {
		return a.ResponseWriter.Write(b)
	}
	var sent atomic.Int64
	done, ended := make(chan struct{}), make(chan struct{})
	a.unsent.Add(int64(len(b)))
	go func() {
		defer close(ended)
		a.guard(int64(len(b)), &sent, done)
	}()
	defer func() {
		close(done)
		<-ended
	}()
	for part := range slices.Chunk(b, partBytes) {
		n, err := a.ResponseWriter.Write(part)
		if sent.Add(int64(n)); err != nil {
			return int(sent.Load()), err
		}
	}
	return len(b), nil
}

// guard releases a response's bytes once it is sent. It aborts the response if the client
// stalls under memory pressure.
func (a countingWriter) guard(size int64, sent *atomic.Int64, done <-chan struct{}) {
	check := time.NewTicker(checkEvery)
	defer check.Stop()
	var stalledFor time.Duration
	for before := int64(0); ; before = sent.Load() {
		select {
		case <-done:
			a.unsent.Add(-size)
			return
		case <-check.C:
		}
		if stalledFor += checkEvery; sent.Load() != before {
			stalledFor = 0
		}
		all := a.unsent.Load()
		if others := all - size; others > unsentBytesMax && stalledFor >= stallTimeout(others) &&
			a.unsent.CompareAndSwap(all, others) {
			// Without a connection, as in tests, there is no deadline.
			_ = http.NewResponseController(a.ResponseWriter).SetWriteDeadline(time.Now())
			return
		}
	}
}

// stallTimeout returns how long a client may stall, given the unsent bytes of the others.
func stallTimeout(others int64) time.Duration {
	return max(stalledAfter*unsentBytesMax/time.Duration(others), stalledAfterMin)
}
