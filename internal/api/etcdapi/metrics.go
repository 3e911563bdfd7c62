package etcdapi

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// metrics holds the gRPC metrics.
type metrics struct {
	// seconds is the latency of unary calls, streams the number of open streams, and
	// ended counts the streams that have ended.
	seconds *prometheus.HistogramVec
	streams *prometheus.GaugeVec
	ended   *prometheus.CounterVec
	// snapshots is the time to write and send a snapshot.
	snapshots prometheus.Histogram
	compat    *etcdMetrics
}

func newMetrics(registry *prometheus.Registry) *metrics {
	m := &metrics{
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "miruvor_grpc_request_duration_seconds",
			Help:    "Latency of unary gRPC calls, in seconds, by method and status code.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 17),
		}, []string{"method", "code"}),
		streams: prometheus.NewGaugeVec(prometheus.GaugeOpts{
			Name: "miruvor_grpc_streams",
			Help: "Open gRPC streams, by method.",
		}, []string{"method"}),
		ended: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "miruvor_grpc_streams_ended_total",
			Help: "Completed gRPC streams, by method and status code.",
		}, []string{"method", "code"}),
		snapshots: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "etcd_disk_backend_snapshot_duration_seconds",
			Help:    "Time to write a snapshot and send it to a client, in seconds.",
			Buckets: prometheus.ExponentialBuckets(0.01, 2, 17),
		}),
	}
	m.compat = newEtcdMetrics(m)
	registry.MustRegister(m.seconds, m.streams, m.ended, m.snapshots, m.compat, etcdDurations{m})
	return m
}

// codesMax is the number of gRPC codes.
const codesMax = int(codes.Unauthenticated) + 1

// methodMetrics records the latency of one method.
type methodMetrics struct {
	seconds prometheus.ObserverVec
	// byCode caches the histograms by code.
	byCode [codesMax]atomic.Pointer[prometheus.Observer]
}

func (m *metrics) method(name string) *methodMetrics {
	return &methodMetrics{seconds: m.seconds.MustCurryWith(prometheus.Labels{"method": name})}
}

// observe records a finished call.
func (t *methodMetrics) observe(err error, took time.Duration) {
	code := codes.OK
	if err != nil {
		code = codeOf(err)
	}
	known := t.byCode[code].Load()
	if known == nil {
		observer := t.seconds.WithLabelValues(code.String())
		known = &observer
		t.byCode[code].Store(known)
	}
	(*known).Observe(took.Seconds())
}

// codeOf returns the code that gRPC sends for a handler's error.
func codeOf(err error) codes.Code {
	s, ok := status.FromError(err)
	if !ok {
		s = status.FromContextError(err)
	}
	if code := s.Code(); int(code) < codesMax {
		return code
	}
	return codes.Unknown
}
