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
	// A client has stopped reading if it takes no partBytes within stalledAfter. That time shrinks
	// to stalledAfterMin in the ratio by which the others exceed unsentBytesMax.
	partBytes       = 64 << 10
	stalledAfter    = 10 * time.Second
	stalledAfterMin = 2 * time.Second
	checkEvery      = time.Second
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
		if others := all - size; others > unsentBytesMax && stalledFor >= patienceBeside(others) &&
			a.unsent.CompareAndSwap(all, others) {
			// Without a connection, as in tests, there is no deadline.
			_ = http.NewResponseController(a.ResponseWriter).SetWriteDeadline(time.Now())
			return
		}
	}
}

// patienceBeside returns how long a client may read nothing while others hold so many bytes.
func patienceBeside(others int64) time.Duration {
	return max(stalledAfter*unsentBytesMax/time.Duration(others), stalledAfterMin)
}
