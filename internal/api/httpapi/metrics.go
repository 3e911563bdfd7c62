package httpapi

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics are the metrics of the API.
type metrics struct {
	// seconds is the request latency.
	seconds *prometheus.HistogramVec
	// watches counts the current watches, watchEvents the events of all watches.
	watches     prometheus.Gauge
	watchEvents prometheus.Counter
}

func newMetrics(registry *prometheus.Registry) *metrics {
	m := &metrics{
		seconds: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "miruvor_http_request_duration_seconds",
			Help: "Latency of HTTP requests, in seconds, by route, method and status code. " +
				"For a watch, the time to the response header.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 17),
		}, []string{"route", "method", "code"}),
		watches: prometheus.NewGauge(prometheus.GaugeOpts{
			Name: "miruvor_http_watches",
			Help: "Open HTTP watches.",
		}),
		watchEvents: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "miruvor_http_watch_events_total",
			Help: "Events sent to HTTP watches.",
		}),
	}
	registry.MustRegister(m.seconds, m.watches, m.watchEvents)
	return m
}

// observe counts a request. pattern is its route, "" for none: clients choose paths and
// unknown methods, so these can't be labels.
func (m *metrics) observe(pattern, method string, code int, took time.Duration) {
	if pattern == "" {
		pattern = "none"
	}
	switch method {
	case "GET", "HEAD", "PUT", "POST", "DELETE":
	default:
		method = "other"
	}
	m.seconds.WithLabelValues(pattern, method, codeText(code)).Observe(took.Seconds())
}

// codeText is strconv.Itoa without an allocation for the most usual codes.
func codeText(code int) string {
	switch code {
	case 200:
		return "200"
	case 201:
		return "201"
	case 204:
		return "204"
	case 404:
		return "404"
	case 412:
		return "412"
	}
	return strconv.Itoa(code)
}
