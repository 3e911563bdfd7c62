package admission

import "github.com/prometheus/client_golang/prometheus"

// The values of the label "limit". No label names an account, because metrics are public.
const (
	limitTurn     = "turn"
	limitRequests = "requests"
	limitBytes    = "bytes"
)

type shareMetrics struct {
	refused, waited *prometheus.CounterVec
	waiting, window *prometheus.Desc
}

func newShareMetrics() shareMetrics {
	counter := func(name, help string) *prometheus.CounterVec {
		opts := prometheus.CounterOpts{Name: name, Help: help}
		c := prometheus.NewCounterVec(opts, []string{"limit"})
		c.WithLabelValues(limitTurn)
		return c
	}
	return shareMetrics{
		refused: counter("miruvor_share_refused_total",
			"Requests, watches and connections refused for their caller's share."),
		waited: counter("miruvor_share_wait_seconds_total",
			"Time that requests have waited for their caller's share."),
		waiting: prometheus.NewDesc("miruvor_share_waiting_requests",
			"Requests that wait for their turn.", nil, nil),
		window: prometheus.NewDesc("miruvor_share_window_bytes",
			"Limit on the cost in flight while callers take turns; adapts to latency.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (s *Accounts) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(s, ch) }

// Collect implements prometheus.Collector.
func (s *Accounts) Collect(ch chan<- prometheus.Metric) {
	s.queue.mu.Lock()
	waiting, window := s.queue.waiting, s.queue.window.size
	s.queue.mu.Unlock()
	ch <- prometheus.MustNewConstMetric(s.metrics.waiting, prometheus.GaugeValue, float64(waiting))
	ch <- prometheus.MustNewConstMetric(s.metrics.window, prometheus.GaugeValue, float64(window))
	s.metrics.refused.Collect(ch)
	s.metrics.waited.Collect(ch)
}
