package gateway

import (
	"net/http"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// unsentBytesMax is how much the answers to others may hold before a client that has stopped
	// reading is disconnected.
	unsentBytesMax = 64 << 20
	// A client has stopped reading if it takes no partBytes within stalledAfter.
	partBytes    = 64 << 10
	stalledAfter = 10 * time.Second
)

// countedAnswer counts a long answer until its client has read it. The answer is in memory as a
// whole, and the services count it only until it has reached the gateway.
type countedAnswer struct {
	http.ResponseWriter
	// unsent has the bytes of all such answers.
	unsent *atomic.Int64
}

// Unwrap is for http.ResponseController.
func (a countedAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// Write implements http.ResponseWriter.
func (a countedAnswer) Write(b []byte) (int, error) {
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

// guard takes an answer out of the count once it is done. It ends the answer before that if the
// client has stopped reading and the others hold too much.
func (a countedAnswer) guard(size int64, sent *atomic.Int64, done <-chan struct{}) {
	check := time.NewTicker(stalledAfter)
	defer check.Stop()
	for before := int64(0); ; before = sent.Load() {
		select {
		case <-done:
			a.unsent.Add(-size)
			return
		case <-check.C:
		}
		all := a.unsent.Load()
		if sent.Load() == before && all-size > unsentBytesMax &&
			a.unsent.CompareAndSwap(all, all-size) {
			// Without a connection, as in tests, there is no deadline.
			_ = http.NewResponseController(a.ResponseWriter).SetWriteDeadline(time.Now())
			return
		}
	}
}
