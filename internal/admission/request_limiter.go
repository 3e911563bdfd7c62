package admission

import (
	"cmp"
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// RequestBounds bounds the number of requests in flight. Up to Min clients with one
// request outstanding each never hit this limit. Default is the backlog that etcd accepts.
var RequestBounds = Bounds{Min: 1024, Stalled: 64, Default: 5000, Max: 8192, Bursts: true}

// WriteBytes bounds the bytes of write requests, and ReadBytes those of read responses.
// They dominate memory use and, on a slow disk, latency.
var (
	WriteBytes = Bounds{Min: 4 << 20, Stalled: 1 << 20, Default: 32 << 20, Max: 64 << 20}
	ReadBytes  = Bounds{Min: 16 << 20, Stalled: 4 << 20, Default: 64 << 20, Max: 128 << 20}
)

// The bounds above are for a node with fullMemory or more, as one in a container of 1 GiB has.
// They shrink with the memory above baseMemory, down to an eighth.
const (
	fullMemory = 750 << 20
	baseMemory = 128 << 20
)

// within returns the bounds for a node's memory, where 0 is unknown.
func (b Bounds) within(memoryBytes int64) Bounds {
	const whole = fullMemory - baseMemory
	part := min(max(cmp.Or(memoryBytes, fullMemory)-baseMemory, whole/8), whole)
	b.Default, b.Max = b.Default*part/whole, b.Max*part/whole
	b.Min = min(b.Min, b.Default)
	return b
}

// portWriteBytes returns WriteBytes for a port that has memory for a burst. A port can't make a
// burst wait at the client: gRPC clients send their messages interleaved.
func portWriteBytes(cfg *Config) Bounds {
	b := WriteBytes.within(cfg.MemoryBytes)
	b.Default, b.Max, b.Bursts = max(b.Default, cfg.BurstBytes), max(b.Max, cfg.BurstBytes), true
	return b
}

// RequestLimiter limits both the number and the total size of requests in flight.
type RequestLimiter struct {
	Requests, Bytes *Limiter
}

// NewRequestLimiter returns a limiter with a latency target. now must be safe for
// concurrent use.
func NewRequestLimiter(bytes Bounds, target time.Duration, now func() time.Time) *RequestLimiter {
	return &RequestLimiter{
		Requests: New(RequestBounds, target, now), Bytes: New(bytes, target, now),
	}
}

// Admit tries to admit a request of the given size. If it returns true, the caller must
// call Release.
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

// AwaitBytes queues a list or a long write, for at most maxWait, and then calls admit in any case.
// The queue fills half of the limit, and leaves the rest to other requests and nodes.
func (r *RequestLimiter) AwaitBytes(ctx context.Context, maxWait time.Duration, admit func()) {
	if r.Bytes.IsWaitedFor() || !r.Bytes.HasRoom(2) {
		ctx, cancel := context.WithTimeout(ctx, waitBudget(ctx, maxWait))
		defer cancel()
		if r.Bytes.Wait(ctx, 2, admit) {
			return
		}
	}
	admit()
}

// Continue is Admit for the next part of an admitted request. It never refuses.
func (r *RequestLimiter) Continue(bytes int) {
	r.Requests.Charge(1)
	r.Charge(bytes)
}

// Reserve tries to add bytes to an admitted request. It always succeeds for up to
// kv.ShortRequestBytes, so that large requests can't starve small ones.
func (r *RequestLimiter) Reserve(bytes int) bool {
	if bytes <= kv.ShortRequestBytes {
		r.Charge(bytes)
		return true
	}
	return r.Bytes.Acquire(int64(bytes))
}

// Charge accounts for bytes that are already in memory, regardless of the limit. bytes
// may be negative.
func (r *RequestLimiter) Charge(bytes int) {
	if bytes != 0 {
		r.Bytes.Charge(int64(bytes))
	}
}

// Release ends a request. bytes is the total admitted, reserved and charged. Set served
// if it finished in time: failures don't count as throughput.
func (r *RequestLimiter) Release(bytes int, served bool) {
	r.Requests.Release(1, served)
	if bytes != 0 {
		r.Bytes.Release(int64(bytes), served)
	}
}

// Live returns the number of requests in flight and their bytes.
func (r *RequestLimiter) Live() (requests, bytes int64) {
	return r.Requests.Stats().Live, r.Bytes.Stats().Live
}

// Stats implements Limited.
func (r *RequestLimiter) Stats() (requests, bytes Stats) {
	return r.Requests.Stats(), r.Bytes.Stats()
}
