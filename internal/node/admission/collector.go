package admission

import "github.com/prometheus/client_golang/prometheus"

// Collector exports the statistics of two limiters, for reads and for writes, to
// Prometheus.
type Collector struct {
	limiters                 map[string]*RequestLimiter
	requests, limit, refused *prometheus.Desc
	bytes, limitBytes        *prometheus.Desc
}

var _ prometheus.Collector = (*Collector)(nil)

// NewCollector returns a collector whose metrics carry the label "at" with the given value.
func NewCollector(at string, reads, writes *RequestLimiter) *Collector {
	describe := func(name, help string) *prometheus.Desc {
		labels := prometheus.Labels{"at": at}
		return prometheus.NewDesc("miruvor_admission_"+name, help, []string{"kind"}, labels)
	}
	return &Collector{
		limiters: map[string]*RequestLimiter{"reads": reads, "writes": writes},
		requests: describe("requests", "Requests in progress."),
		limit: describe("limit_requests",
			"Maximum number of requests in progress; it follows how many are completed a second."),
		refused: describe("refused_requests_total", "Requests refused at a maximum."),
		bytes: describe("bytes",
			"Bytes of the requests in progress: values to write, and answers to reads."),
		limitBytes: describe("limit_bytes",
			"Maximum of these bytes; it follows how much is completed a second."),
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
		requests, bytes := r.Requests.Stats(), r.Bytes.Stats()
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
