package node

import (
	"cmp"
	"context"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// callMeter measures how long the calls of the node's clients take, for the planner.
type callMeter struct {
	last atomic.Pointer[kv.Calls]

	mu sync.Mutex
	// shards has the calls since the window began.
	shards       map[kv.ShardID]*callSums
	began        time.Time
	fastestWrite time.Duration
	// idle and total are the runtime's CPU seconds when the window began.
	idle, total float64
}

type callSums struct {
	count, readBytes int64
	latency          time.Duration
	stages           wire.Stages
}

// distanceTrips is how many round trips a write may need: to its leader, for its revision, and for
// its quorum.
const distanceTrips = 3

// observe adds a call that has succeeded. took includes its admission.
func (m *callMeter) observe(
	ctx context.Context, shard kv.ShardID, r *worker.Reply, took time.Duration,
) {
	if admission.AccountOf(ctx).LimitsBytes() {
		took = r.Timing.Stages.Total()
	}
	readBytes := 0
	if r.Range != nil {
		readBytes = r.Range.Size()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.Txn != nil && slices.ContainsFunc(r.Txn.Results, isPut) {
		m.fastestWrite = min(cmp.Or(m.fastestWrite, took), took)
	}
	if m.shards == nil {
		m.shards = map[kv.ShardID]*callSums{}
	}
	sums := m.shards[shard]
	if sums == nil {
		sums = new(callSums)
		m.shards[shard] = sums
	}
	sums.count, sums.readBytes = sums.count+1, sums.readBytes+int64(readBytes)
	sums.latency += took - r.Timing.Stages[wire.StageLocks]
	for stage, spent := range r.Timing.Stages {
		sums.stages[stage] += spent
	}
}

// readBytes returns the bytes a second that the clients have read in the last window.
func (m *callMeter) readBytes() (sum int64) {
	if calls := m.last.Load(); calls != nil {
		for _, c := range calls.Shards {
			sum += c.ReadBytes
		}
	}
	return sum
}

func isPut(r kv.Result) bool { return r.Put != nil }

// measure ends a window, and begins the next. distance is that of timing.Timers.
func (m *callMeter) measure(now time.Time, distance time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	calls := &kv.Calls{FastestWrite: m.fastestWrite, ShortOfCPU: m.wasShortOfCPU()}
	seconds := now.Sub(m.began).Seconds()
	for shard, sums := range m.shards {
		calls.Shards = append(calls.Shards, kv.ShardCalls{
			Shard: shard, PerSecond: float64(sums.count) / seconds,
			ReadBytes: int64(float64(sums.readBytes) / seconds), WaitsFor: sums.resource(),
			Latency: max(sums.latency/time.Duration(sums.count)-distanceTrips*distance, 0),
		})
	}
	slices.SortFunc(calls.Shards, func(a, b kv.ShardCalls) int {
		return cmp.Compare(a.Shard, b.Shard)
	})
	if len(calls.Shards) == 0 || m.began.IsZero() {
		calls = nil
	}
	m.last.Store(calls)
	m.shards, m.began = nil, now
}

func (s *callSums) resource() kv.Resource {
	disk, cpu := s.stages[wire.StageLogSync], s.stages[wire.StageEngine]
	switch max(disk, cpu, s.stages[wire.StageQuorum]+s.stages[wire.StageNetwork]) {
	case cpu:
		return kv.ResourceCPU
	case disk:
		return kv.ResourceDisk
	}
	return kv.ResourceNetwork
}

// busyCPUs is the part of its CPUs from which on a node is short of them.
const busyCPUs = 0.8

// wasShortOfCPU goes by the runtime, for which a thread that is throttled or preempted is not idle.
func (m *callMeter) wasShortOfCPU() bool {
	samples := []metrics.Sample{
		{Name: "/cpu/classes/idle:cpu-seconds"}, {Name: "/cpu/classes/total:cpu-seconds"},
	}
	metrics.Read(samples)
	idle, total := samples[0].Value.Float64()-m.idle, samples[1].Value.Float64()-m.total
	m.idle, m.total = m.idle+idle, m.total+total
	return total > 0 && (total-idle)/total*float64(runtime.GOMAXPROCS(0)) >= busyCPUs*float64(cpus)
}
