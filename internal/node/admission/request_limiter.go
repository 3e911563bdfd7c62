package admission

import (
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// RequestBounds are for the number of requests. Up to Min clients that each wait for
// their response before the next request are never refused for their number.
var RequestBounds = Bounds{Min: 1024, Stalled: 64, Default: 4096, Max: 8192}

// WriteBytes limit the bytes of write requests, ReadBytes the bytes of responses to
// reads. Most of the memory goes into these bytes, and on a slow disk most of the time.
var (
	WriteBytes = Bounds{Min: 4 << 20, Stalled: 1 << 20, Default: 32 << 20, Max: 64 << 20}
	ReadBytes  = Bounds{Min: 16 << 20, Stalled: 4 << 20, Default: 64 << 20, Max: 128 << 20}
)

// RequestLimiter limits the requests in progress by their number and by their bytes.
type RequestLimiter struct {
	Requests, Bytes *Limiter
}

// NewRequestLimiter makes a limiter that admits as much as is finished within about
// target. Any goroutine may call now, the clock.
func NewRequestLimiter(bytes Bounds, target time.Duration, now func() time.Time) *RequestLimiter {
	return &RequestLimiter{
		Requests: New(RequestBounds, target, now), Bytes: New(bytes, target, now),
	}
}

// Admit admits a request with so many bytes, or returns false.
func (r *RequestLimiter) Admit(bytes int) bool {
	if !r.Requests.Acquire(1) {
		return false
	}
	if !r.Reserve(bytes) {
		r.Requests.Release(1, false)
		return false
	}
	return true
}

// Continue is Admit for the next part of an admitted request. It never refuses.
func (r *RequestLimiter) Continue(bytes int) {
	r.Requests.Charge(1)
	r.Charge(bytes)
}

// Reserve adds bytes to an admitted request, or returns false. A short request is not refused for
// the bytes of others.
func (r *RequestLimiter) Reserve(bytes int) bool {
	if bytes <= kv.ShortRequestBytes {
		r.Charge(bytes)
		return true
	}
	return r.Bytes.Acquire(int64(bytes))
}

// Charge adds bytes that are in memory already, and so never refuses. A negative number
// subtracts them.
func (r *RequestLimiter) Charge(bytes int) {
	if bytes != 0 {
		r.Bytes.Charge(int64(bytes))
	}
}

// Release ends a request. bytes are all that it has reserved and was charged. served
// says that it was finished in time: failed requests don't show how much can be done.
func (r *RequestLimiter) Release(bytes int, served bool) {
	r.Requests.Release(1, served)
	if bytes != 0 {
		r.Bytes.Release(int64(bytes), served)
	}
}

// Live returns the number of requests in progress and their bytes.
func (r *RequestLimiter) Live() (requests, bytes int64) {
	return r.Requests.Stats().Live, r.Bytes.Stats().Live
}
