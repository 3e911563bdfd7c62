package samples

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// shardsMax bounds Sample.Shards.
const shardsMax = 16

// Reading is the state of a node at one moment. Totals and CPUSeconds count from its start.
type Reading struct {
	Totals      meter.Totals
	Status      kv.Status
	CPUSeconds  float64
	MemoryBytes int64
}

// Sample is what a node did in one interval.
type Sample struct {
	// Time is the end of the interval, in Unix time.
	Time   int64   `json:"time"`
	Reads  float64 `json:"reads_per_second,omitempty"`
	Writes float64 `json:"writes_per_second,omitempty"`
	Errors float64 `json:"errors_per_second,omitempty"`
	// The latencies are 0 if there were no such requests.
	ReadP99Millis  float64 `json:"read_p99_ms,omitempty"`
	WriteP99Millis float64 `json:"write_p99_ms,omitempty"`
	Watches        int64   `json:"watches,omitempty"`
	CPUCores       float64 `json:"cpu_cores,omitempty"`
	MemoryBytes    int64   `json:"memory_bytes,omitempty"`
	StoredBytes    int64   `json:"stored_bytes,omitempty"`
	FreeBytes      int64   `json:"free_bytes,omitempty"`
	// Shards has the requests a second of the node's busiest replicas. It must not be changed.
	Shards map[kv.ShardID]int64 `json:"shards,omitempty"`
}

// between returns the sample for the time from a to b, without its Time.
func between(a, b *Reading, took time.Duration) Sample {
	rate := func(increase float64) float64 { return rounded(max(increase, 0) / took.Seconds()) }
	return Sample{
		Reads:          rate(float64(b.Totals.Reads.Count - a.Totals.Reads.Count)),
		Writes:         rate(float64(b.Totals.Writes.Count - a.Totals.Writes.Count)),
		Errors:         rate(float64(b.Totals.Failed - a.Totals.Failed)),
		ReadP99Millis:  p99Millis(&a.Totals.Reads, &b.Totals.Reads),
		WriteP99Millis: p99Millis(&a.Totals.Writes, &b.Totals.Writes),
		Watches:        b.Totals.Watches,
		CPUCores:       rate(b.CPUSeconds - a.CPUSeconds),
		MemoryBytes:    b.MemoryBytes,
		StoredBytes:    b.Status.Storage.Bytes,
		FreeBytes:      b.Status.Storage.FreeBytes,
		Shards:         busiest(&b.Status),
	}
}

// rounded keeps the JSON short.
func rounded(x float64) float64 { return math.Round(x*1000) / 1000 }

// p99Millis estimates the 99th percentile of the requests from a to b. It interpolates within a
// bucket, but never exceeds the time of all requests together.
func p99Millis(a, b *meter.Latencies) float64 {
	rank, lower := 0.99*float64(b.Count-a.Count), 0.0
	for i := range b.Buckets {
		count, upper := float64(b.Buckets[i]-a.Buckets[i]), meter.LatencyBound(i).Seconds()
		if count > 0 && rank <= count {
			return rounded(1000 * min(lower+(upper-lower)*rank/count, (b.Sum-a.Sum).Seconds()))
		}
		rank, lower = rank-count, upper
	}
	return 0
}

// busiest returns Sample.Shards. Writes count only at the leader, so that the nodes add up.
func busiest(st *kv.Status) map[kv.ShardID]int64 {
	rates := map[kv.ShardID]int64{}
	for i := range st.Shards {
		s := &st.Shards[i]
		rate := s.Traffic.Reads
		if s.Leader == st.Node {
			rate += s.Traffic.Writes
		}
		if rate > 0 && !s.ID.IsSystem() {
			rates[s.ID] = rate
		}
	}
	ids := slices.SortedFunc(maps.Keys(rates), func(a, b kv.ShardID) int {
		return cmp.Compare(rates[b], rates[a])
	})
	top := map[kv.ShardID]int64{}
	for _, id := range ids[:min(len(ids), shardsMax)] {
		top[id] = rates[id]
	}
	return top
}
