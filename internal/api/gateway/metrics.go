package gateway

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// healthMetrics has the results of health checks, under etcd's names.
type healthMetrics struct {
	successes, failures prometheus.Counter
	lastCheck           *prometheus.GaugeVec
	checks              *prometheus.CounterVec
}

func newHealthMetrics(registry prometheus.Registerer) healthMetrics {
	with := promauto.With(registry)
	return healthMetrics{
		successes: with.NewCounter(prometheus.CounterOpts{
			Name: "etcd_server_health_success", Help: "Requests for /health that passed.",
		}),
		failures: with.NewCounter(prometheus.CounterOpts{
			Name: "etcd_server_health_failures", Help: "Requests for /health that failed.",
		}),
		lastCheck: with.NewGaugeVec(prometheus.GaugeOpts{
			Name: "etcd_server_healthcheck",
			Help: "1 if a check of /livez or /readyz passed the last time, else 0.",
		}, []string{"type", "name"}),
		checks: with.NewCounterVec(prometheus.CounterOpts{
			Name: "etcd_server_healthchecks_total",
			Help: "Checks of /livez and /readyz, by result.",
		}, []string{"type", "name", "status"}),
	}
}

// counted returns a check that also records its results. probe is livez or readyz.
func (m healthMetrics) counted(probe string, c check) check {
	return check{c.name, func(ctx context.Context) error {
		err := c.run(ctx)
		passed, status := 1.0, "success"
		if err != nil {
			passed, status = 0, "error"
		}
		m.lastCheck.WithLabelValues(probe, c.name).Set(passed)
		m.checks.WithLabelValues(probe, c.name, status).Inc()
		return err
	}}
}
