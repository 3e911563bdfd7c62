package loadgen

import (
	"math/bits"
	"sync"
	"time"
)

// The buckets of a histogram: each power of two of nanoseconds is cut into
// bucketsPerPower equal parts, so a bucket is at most 1/32 wide of its value.
const (
	powerBits       = 5
	bucketsPerPower = 1 << powerBits
	// powers reach to 2^42 ns, more than an hour; what is longer counts there.
	powers = 42 - powerBits
)

// Histogram counts durations in buckets of fixed relative width. The zero value is empty. It is
// safe for concurrent use.
type Histogram struct {
	mu     sync.Mutex
	counts [powers * bucketsPerPower]int64
	count  int64
	sum    time.Duration
	max    time.Duration
}

// Add counts a duration.
func (h *Histogram) Add(d time.Duration) {
	d = max(d, 0)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts[bucketOf(uint64(d))]++
	h.count++
	h.sum += d
	h.max = max(h.max, d)
}

// Count returns the number of durations.
func (h *Histogram) Count() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.count
}

// Mean returns the exact mean, 0 if there are no durations.
func (h *Histogram) Mean() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.sum / time.Duration(max(h.count, 1))
}

// Max returns the longest duration.
func (h *Histogram) Max() time.Duration { return h.Quantile(1) }

// Quantile returns the q-quantile, at most 3 % too high and never above the longest duration.
func (h *Histogram) Quantile(q float64) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	rank := max(int64(q*float64(h.count)+0.5), 1)
	seen := int64(0)
	for i, n := range h.counts {
		if seen += n; seen >= rank {
			if i == len(h.counts)-1 {
				break
			}
			return min(time.Duration(bucketEnd(i)), h.max)
		}
	}
	return h.max
}

func bucketOf(n uint64) int {
	if n < bucketsPerPower {
		return int(n)
	}
	shift := bits.Len64(n) - powerBits - 1
	return min(shift<<powerBits+int(n>>shift), powers*bucketsPerPower-1)
}

// bucketEnd is the highest number in bucket i.
func bucketEnd(i int) uint64 {
	if i < bucketsPerPower {
		return uint64(i)
	}
	shift := i>>powerBits - 1
	base := uint64(i - shift<<powerBits)
	return (base+1)<<shift - 1
}
