package etcdapi

import (
	"path"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"google.golang.org/grpc/codes"
)

// etcdDurations exports the latencies of single methods under etcd's names.
type etcdDurations struct{ own *metrics }

var (
	requestSeconds = prometheus.NewDesc("etcd_server_request_duration_seconds",
		"Latency of unary calls, in seconds.", []string{"type", "success"}, nil)
	rangeSeconds = prometheus.NewDesc("etcd_server_range_duration_seconds",
		"Latency of Range, in seconds.", []string{"success"}, nil)
	slowReads = prometheus.NewDesc("etcd_server_slow_read_indexes_total",
		"Calls of Range that took over 0.4 seconds.", nil, nil)
	promotions = prometheus.NewDesc("etcd_server_learner_promote_successes",
		"Learners that were promoted through this node.", nil, nil)
	// maintenanceSeconds are for successful calls, by method.
	maintenanceSeconds = map[string]*prometheus.Desc{
		"Hash": prometheus.NewDesc("etcd_mvcc_hash_duration_seconds",
			"Latency of Hash, in seconds.", nil, nil),
		"HashKV": prometheus.NewDesc("etcd_mvcc_hash_rev_duration_seconds",
			"Latency of HashKV, in seconds.", nil, nil),
		"Defragment": prometheus.NewDesc("etcd_disk_backend_defrag_duration_seconds",
			"Latency of Defragment, in seconds.", nil, nil),
	}
)

// slowReadSeconds is when etcd asks again for a read index. The bucket below it ends at 0.41.
const slowReadSeconds = 0.5

// Describe implements prometheus.Collector.
func (etcdDurations) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{requestSeconds, rangeSeconds, slowReads, promotions} {
		ch <- desc
	}
	for _, desc := range maintenanceSeconds {
		ch <- desc
	}
}

// Collect implements prometheus.Collector.
func (e etcdDurations) Collect(ch chan<- prometheus.Metric) {
	type outcome struct {
		method  string
		success bool
	}
	times := map[outcome]*dto.Histogram{}
	for _, m := range read(e.own.seconds) {
		name, code := labelsOf(m)
		o := outcome{path.Base(name), code == codes.OK.String()}
		times[o] = addHistogram(times[o], m.Histogram)
	}
	var slow uint64
	for o, h := range times {
		ch <- constHistogram(requestSeconds, h, o.method, strconv.FormatBool(o.success))
		if o.method == "Range" {
			ch <- constHistogram(rangeSeconds, h, strconv.FormatBool(o.success))
			slow += countAbove(h, slowReadSeconds)
		}
	}
	for method, desc := range maintenanceSeconds {
		ch <- constHistogram(desc, times[outcome{method, true}])
	}
	ch <- prometheus.MustNewConstMetric(slowReads, prometheus.CounterValue, float64(slow))
	ch <- prometheus.MustNewConstMetric(promotions, prometheus.CounterValue,
		float64(times[outcome{"MemberPromote", true}].GetSampleCount()))
}

// countAbove counts the samples in the buckets that end above a bound.
func countAbove(h *dto.Histogram, bound float64) uint64 {
	var below uint64
	for _, b := range h.Bucket {
		if b.GetUpperBound() <= bound {
			below = b.GetCumulativeCount()
		}
	}
	return h.GetSampleCount() - below
}

// constHistogram converts h. Nil has no samples.
func constHistogram(desc *prometheus.Desc, h *dto.Histogram, labels ...string) prometheus.Metric {
	buckets := map[float64]uint64{}
	for _, b := range h.GetBucket() {
		buckets[b.GetUpperBound()] = b.GetCumulativeCount()
	}
	return prometheus.MustNewConstHistogram(desc, h.GetSampleCount(), h.GetSampleSum(), buckets,
		labels...)
}
