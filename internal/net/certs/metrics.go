package certs

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func (s *Source) expiryMetric() *prometheus.Desc {
	return prometheus.NewDesc("miruvor_tls_certificate_expiry_timestamp_seconds",
		"Earliest expiry of the node's own, intermediate or authority certificates, in Unix time.",
		[]string{"certificate"}, prometheus.Labels{"port": s.port})
}

func (s *Source) dueMetric() *prometheus.Desc {
	return prometheus.NewDesc("miruvor_tls_certificate_due",
		"1 if that certificate should have been renewed by now, else 0.",
		[]string{"certificate"}, prometheus.Labels{"port": s.port})
}

func (s *Source) failuresMetric() *prometheus.Desc {
	return prometheus.NewDesc("miruvor_tls_handshake_failures_total",
		"Failed TLS handshakes.", nil, prometheus.Labels{"port": s.port})
}

// Describe implements prometheus.Collector.
func (s *Source) Describe(out chan<- *prometheus.Desc) {
	out <- s.expiryMetric()
	out <- s.dueMetric()
	out <- s.failuresMetric()
}

// Collect implements prometheus.Collector.
func (s *Source) Collect(out chan<- prometheus.Metric) {
	for _, e := range s.expiries() {
		out <- prometheus.MustNewConstMetric(s.expiryMetric(), prometheus.GaugeValue,
			float64(e.Cert.NotAfter.Unix()), e.Kind)
		due := 0.0
		if e.IsDue(time.Now()) {
			due = 1
		}
		out <- prometheus.MustNewConstMetric(s.dueMetric(), prometheus.GaugeValue, due, e.Kind)
	}
	out <- prometheus.MustNewConstMetric(s.failuresMetric(), prometheus.CounterValue,
		float64(s.failures.Load()))
}
