package meter

import (
	"math/bits"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// Totals count a node's reads and writes of keys since it started.
type Totals struct {
	// Reads and Writes include those that have Failed.
	Reads, Writes Latencies
	Failed        int64
	Stages        wire.Stages
	// Watches are open now.
	Watches int64
}

// Latencies is a histogram. Buckets are not cumulative, and the last one has no bound.
type Latencies struct {
	Count   int64
	Sum     time.Duration
	Buckets [18]int64
}

// LatencyBound returns the upper bound of a bucket.
func LatencyBound(bucket int) time.Duration { return 100 * time.Microsecond << bucket }

func (t *Totals) add(r *Request) {
	if !r.HasKeys() {
		return
	}
	l := &t.Reads
	if r.Kind == KindWrite {
		l = &t.Writes
	}
	l.Count++
	l.Sum += r.Took
	l.Buckets[min(bits.Len64(uint64((r.Took-1)/LatencyBound(0))), len(l.Buckets)-1)]++
	for stage, took := range r.Timing.Stages {
		t.Stages[stage] += took
	}
	if r.failure != nil {
		t.Failed++
	}
}

// Totals returns the totals of this node.
func (m *Meter) Totals() Totals {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.totals.Watches = m.streams.watches.Load()
	return m.totals
}

var (
	latencyMetric = prometheus.NewDesc("miruvor_request_duration_seconds",
		"Latency of reads and writes of keys in all APIs, in seconds.", []string{"kind"}, nil)
	failuresMetric = prometheus.NewDesc("miruvor_request_failures_total",
		"Reads and writes of keys that have failed or were refused.", nil, nil)
	stagesMetric = prometheus.NewDesc("miruvor_request_stage_seconds_total",
		"Time of reads and writes of keys in each stage, in seconds.", []string{"stage"}, nil)
	slowMetric = prometheus.NewDesc("miruvor_slow_requests_total",
		"Slow requests, by their longest stage.", []string{"stage"}, nil)
	watchesMetric = prometheus.NewDesc("miruvor_client_watches",
		"Open watches of clients in all APIs.", nil, nil)
)

// Describe implements prometheus.Collector.
func (m *Meter) Describe(out chan<- *prometheus.Desc) { prometheus.DescribeByCollect(m, out) }

// Collect implements prometheus.Collector.
func (m *Meter) Collect(out chan<- prometheus.Metric) {
	count := func(desc *prometheus.Desc, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, value, labels...)
	}
	t := m.Totals()
	m.slow.mu.Lock()
	slow := m.slow.byCause
	m.slow.mu.Unlock()
	out <- t.Reads.metric("read")
	out <- t.Writes.metric("write")
	out <- prometheus.MustNewConstMetric(watchesMetric, prometheus.GaugeValue, float64(t.Watches))
	count(failuresMetric, float64(t.Failed))
	for stage, took := range t.Stages {
		count(stagesMetric, took.Seconds(), wire.Stage(stage).String())
		count(slowMetric, float64(slow[stage]), wire.Stage(stage).String())
	}
}

func (l *Latencies) metric(kind string) prometheus.Metric {
	buckets, below := map[float64]uint64{}, uint64(0)
	for i, count := range l.Buckets[:len(l.Buckets)-1] {
		below += uint64(count)
		buckets[LatencyBound(i).Seconds()] = below
	}
	return prometheus.MustNewConstHistogram(
		latencyMetric, uint64(l.Count), l.Sum.Seconds(), buckets, kind)
}
