package certs

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

func (s *Source) expiryMetric() *prometheus.Desc {
	return prometheus.NewDesc("miruvor_tls_certificate_expiry_timestamp_seconds",
		"Expiry of the node's certificate, or the earliest in its CA bundle, in Unix time.",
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
	expiry := func(certificate string, end time.Time) {
		if !end.IsZero() {
			out <- prometheus.MustNewConstMetric(s.expiryMetric(), prometheus.GaugeValue,
				float64(end.Unix()), certificate)
		}
	}
	set := s.Latest()
	if set.Cert != nil {
		expiry("own", set.Cert.Leaf.NotAfter)
	}
	if set.DialCert != nil {
		expiry("dial", set.DialCert.Leaf.NotAfter)
	}
	expiry("authority", set.authorityEnd)
	out <- prometheus.MustNewConstMetric(s.failuresMetric(), prometheus.CounterValue,
		float64(s.failures.Load()))
}
