package hosting

import "github.com/prometheus/client_golang/prometheus"

// metrics makes a Manager a prometheus.Collector.
type metrics struct {
	prometheus.Collector
	jobs *prometheus.CounterVec
}

func newMetrics() metrics {
	jobs := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "miruvor_tenant_jobs_total",
		Help: "Jobs that this node has run to create, replace, claim or release a tenant.",
	}, []string{"kind", "result"})
	return metrics{jobs, jobs}
}

func (m metrics) count(kind string, err error) {
	result := "done"
	if err != nil {
		result = "failed"
	}
	m.jobs.WithLabelValues(kind, result).Inc()
}
