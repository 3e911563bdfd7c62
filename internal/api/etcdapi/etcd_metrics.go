package etcdapi

import (
	"cmp"
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
)

// etcdMetrics exports metrics under etcd's names, so that its dashboards and alerts work.
// Most are derived from our own metrics at scrape time.
type etcdMetrics struct {
	own     *metrics
	starts  *prometheus.CounterVec
	traffic traffic
	// streamed counts messages by streaming method. The map is read-only once serving starts.
	streamed map[string]*messageCounts
	// types maps method names to their grpc_type label. It is read-only once serving starts.
	types map[string]string
}

type messageCounts struct{ received, sent atomic.Int64 }

var _ prometheus.Collector = (*etcdMetrics)(nil)

// The types of methods.
const (
	unary        = "unary"
	serverStream = "server_stream"
	clientStream = "client_stream"
	bidiStream   = "bidi_stream"
)

func streamType(s *grpc.StreamDesc) string {
	switch {
	case s.ServerStreams && s.ClientStreams:
		return bidiStream
	case s.ClientStreams:
		return clientStream
	}
	return serverStream
}

var (
	grpcLabels  = []string{"grpc_type", "grpc_service", "grpc_method"}
	grpcHandled = prometheus.NewDesc("grpc_server_handled_total",
		"Completed calls and streams, by status code.",
		append([]string{"grpc_code"}, grpcLabels...), nil)
	grpcSeconds = prometheus.NewDesc("grpc_server_handling_seconds",
		"Latency of unary calls, in seconds.", grpcLabels, nil)
	messagesReceived = prometheus.NewDesc("grpc_server_msg_received_total",
		"Messages from clients.", grpcLabels, nil)
	messagesSent = prometheus.NewDesc("grpc_server_msg_sent_total",
		"Messages to clients.", grpcLabels, nil)
	clientRequests = prometheus.NewDesc("etcd_server_client_requests_total",
		"Completed calls, by type: unary or stream.", []string{"type"}, nil)
	grpcReceived = prometheus.NewDesc("etcd_network_client_grpc_received_bytes_total",
		"Bytes of messages from gRPC clients.", nil, nil)
	grpcSent = prometheus.NewDesc("etcd_network_client_grpc_sent_bytes_total",
		"Bytes of messages to gRPC clients.", nil, nil)
	serverVersion = prometheus.NewDesc("etcd_server_version",
		"1 for the etcd version that this node emulates.", []string{"server_version"}, nil)
	clusterVersion = prometheus.NewDesc("etcd_cluster_version",
		"1 for the etcd version that the cluster emulates.", []string{"cluster_version"}, nil)
	goVersion = prometheus.NewDesc("etcd_server_go_version",
		"1 for the version of Go that the program was built with.",
		[]string{"server_go_version"}, nil)
)

func newEtcdMetrics(own *metrics) *etcdMetrics {
	return &etcdMetrics{
		own: own, types: map[string]string{}, streamed: map[string]*messageCounts{},
		starts: prometheus.NewCounterVec(
			prometheus.CounterOpts{Name: "grpc_server_started_total", Help: "RPCs started."},
			grpcLabels,
		),
	}
}

// method adds a method, and returns the counter of its calls.
func (e *etcdMetrics) method(name, kind string) prometheus.Counter {
	e.types[name] = kind
	return e.started(name)
}

// started returns the counter of a method's calls.
func (e *etcdMetrics) started(name string) prometheus.Counter {
	return e.starts.WithLabelValues(e.labels(name)...)
}

// labels returns the values of grpcLabels.
func (e *etcdMetrics) labels(name string) []string {
	service, method, _ := strings.Cut(name, "/")
	return []string{cmp.Or(e.types[name], unary), service, method}
}

// Describe implements prometheus.Collector.
func (e *etcdMetrics) Describe(ch chan<- *prometheus.Desc) {
	e.starts.Describe(ch)
	for _, desc := range []*prometheus.Desc{
		grpcHandled, grpcSeconds, grpcReceived, grpcSent, serverVersion, clusterVersion, goVersion,
		messagesReceived, messagesSent, clientRequests,
	} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector.
func (e *etcdMetrics) Collect(ch chan<- prometheus.Metric) {
	put := func(desc *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(desc, kind, v, labels...)
	}
	put(serverVersion, prometheus.GaugeValue, 1, Version)
	put(clusterVersion, prometheus.GaugeValue, 1,
		ClusterVersion[:strings.LastIndexByte(ClusterVersion, '.')]) // without the patch
	put(goVersion, prometheus.GaugeValue, 1, runtime.Version())
	put(grpcReceived, prometheus.CounterValue, float64(e.traffic.received.Load()))
	put(grpcSent, prometheus.CounterValue, float64(e.traffic.sent.Load()))

	// Read handled before started, so that handled never exceeds started.
	handled := map[[2]string]float64{}
	for name := range e.types {
		handled[[2]string{name, codes.OK.String()}] = 0 // so that rate() sees the first call
	}
	times := map[string]*dto.Histogram{}
	for _, m := range read(e.own.seconds) {
		name, code := labelsOf(m)
		handled[[2]string{name, code}] += float64(m.Histogram.GetSampleCount())
		times[name] = addHistogram(times[name], m.Histogram)
	}
	for _, m := range read(e.own.ended) {
		name, code := labelsOf(m)
		handled[[2]string{name, code}] += m.Counter.GetValue()
	}
	byType := map[string]float64{}
	for of, count := range handled {
		labels := append([]string{of[1]}, e.labels(of[0])...)
		put(grpcHandled, prometheus.CounterValue, count, labels...)
		if e.streamed[of[0]] != nil {
			byType["stream"] += count
		} else {
			byType[unary] += count
		}
	}
	for kind, count := range byType {
		put(clientRequests, prometheus.CounterValue, count, kind)
	}
	for name := range e.types {
		received := float64(times[name].GetSampleCount())
		sent := handled[[2]string{name, codes.OK.String()}]
		if c := e.streamed[name]; c != nil {
			received, sent = float64(c.received.Load()), float64(c.sent.Load())
		}
		put(messagesReceived, prometheus.CounterValue, received, e.labels(name)...)
		put(messagesSent, prometheus.CounterValue, sent, e.labels(name)...)
	}
	for name, h := range times {
		ch <- constHistogram(grpcSeconds, h, e.labels(name)...)
	}
	e.starts.Collect(ch)
}

// read collects the metrics of a collector.
func read(c prometheus.Collector) []*dto.Metric {
	ch := make(chan prometheus.Metric)
	go func() {
		defer close(ch)
		c.Collect(ch)
	}()
	var list []*dto.Metric
	for m := range ch {
		sample := &dto.Metric{}
		if m.Write(sample) == nil {
			list = append(list, sample)
		}
	}
	return list
}

// labelsOf returns the labels of a metric of this package.
func labelsOf(m *dto.Metric) (method, code string) {
	for _, l := range m.Label {
		switch l.GetName() {
		case "method":
			method = l.GetValue()
		case "code":
			code = l.GetValue()
		}
	}
	return method, code
}

// addHistogram adds h to sum, which may be nil. Both have the same buckets.
func addHistogram(sum, h *dto.Histogram) *dto.Histogram {
	if sum == nil {
		return h
	}
	*sum.SampleCount += h.GetSampleCount()
	*sum.SampleSum += h.GetSampleSum()
	for i, b := range h.Bucket {
		*sum.Bucket[i].CumulativeCount += b.GetCumulativeCount()
	}
	return sum
}
