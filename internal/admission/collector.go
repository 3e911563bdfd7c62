package admission

import "github.com/prometheus/client_golang/prometheus"

// Limited is a place that limits requests and their bytes.
type Limited interface {
	Stats() (requests, bytes Stats)
}

// Collector exports the statistics of two limiters, for reads and for writes, to
// Prometheus.
type Collector struct {
	limiters                 map[string]Limited
	requests, limit, refused *prometheus.Desc
	bytes, limitBytes        *prometheus.Desc
}

var _ prometheus.Collector = (*Collector)(nil)

// NewCollector returns a collector whose metrics carry the label "at" with the given value.
func NewCollector(at string, reads, writes Limited) *Collector {
	describe := func(name, help string) *prometheus.Desc {
		labels := prometheus.Labels{"at": at}
		return prometheus.NewDesc("miruvor_admission_"+name, help, []string{"kind"}, labels)
	}
	return &Collector{
		limiters: map[string]Limited{"reads": reads, "writes": writes},
		requests: describe("requests", "Requests in flight."),
		limit:    describe("limit_requests", "Limit on requests in flight; adapts to throughput."),
		refused:  describe("refused_requests_total", "Requests refused by admission control."),
		bytes: describe("bytes",
			"Bytes of requests in flight: values to write, and responses to reads."),
		limitBytes: describe("limit_bytes", "Limit on bytes in flight; adapts to throughput."),
	}
}

// Describe implements prometheus.Collector.
func (c *Collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{c.requests, c.limit, c.refused, c.bytes, c.limitBytes} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *Collector) Collect(ch chan<- prometheus.Metric) {
	for kind, r := range c.limiters {
		requests, bytes := r.Stats()
		gauge := func(d *prometheus.Desc, value int64) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), kind)
		}
		gauge(c.requests, requests.Live)
		gauge(c.limit, requests.Limit)
		gauge(c.bytes, bytes.Live)
		gauge(c.limitBytes, bytes.Limit)
		ch <- prometheus.MustNewConstMetric(c.refused, prometheus.CounterValue,
			float64(requests.Refused+bytes.Refused), kind)
	}
}
