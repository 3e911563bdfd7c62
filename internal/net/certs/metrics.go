package certs

import (
	"github.com/prometheus/client_golang/prometheus"
)

func (s *Source) expiryMetric() *prometheus.Desc {
	return prometheus.NewDesc("miruvor_tls_certificate_expiry_timestamp_seconds",
		"Earliest expiry of the node's own, intermediate or authority certificates, in Unix time.",
		[]string{"certificate"}, prometheus.Labels{"port": s.port})
}

func (s *Source) failuresMetric() *prometheus.Desc {
	return prometheus.NewDesc("miruvor_tls_handshake_failures_total",
		"Failed TLS handshakes.", nil, prometheus.Labels{"port": s.port})
}

// Describe implements prometheus.Collector.
func (s *Source) Describe(out chan<- *prometheus.Desc) {
	out <- s.expiryMetric()
	out <- s.failuresMetric()
}

// Collect implements prometheus.Collector.
func (s *Source) Collect(out chan<- prometheus.Metric) {
	for _, e := range s.expiries() {
		out <- prometheus.MustNewConstMetric(s.expiryMetric(), prometheus.GaugeValue,
			float64(e.Cert.NotAfter.Unix()), e.Kind)
	}
	out <- prometheus.MustNewConstMetric(s.failuresMetric(), prometheus.CounterValue,
		float64(s.failures.Load()))
}
