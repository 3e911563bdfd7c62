package follow

import (
	"math"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/kv"
)

// Gauges are the metrics of a follower's verdict, and of its source's fence.
type Gauges struct{ promotable, loss, fence, renewals *prometheus.Desc }

var clusterGauges = NewGauges("miruvor_follow_")

// NewGauges returns gauges whose names have a prefix.
func NewGauges(prefix string, labels ...string) Gauges {
	return Gauges{
		promotable: prometheus.NewDesc(prefix+"promotable",
			"1 if the follower could be promoted now without a loss, else 0.", labels, nil),
		loss: prometheus.NewDesc(prefix+"loss_seconds",
			"How many seconds of writes a forced promotion may lose; +Inf if that is unknown.",
			labels, nil),
		fence: prometheus.NewDesc(prefix+"source_fence",
			"1 for what is known of the source since a promotion began.",
			append([]string{"state"}, labels...), nil),
		renewals: prometheus.NewDesc(prefix+"source_renewed_leases",
			"Leases that clients still renew at the fenced source.", labels, nil),
	}
}

// Describe is for a prometheus.Collector.
func (g Gauges) Describe(to chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{g.promotable, g.loss, g.fence, g.renewals} {
		to <- desc
	}
}

// Collect sends those that apply to a status.
func (g Gauges) Collect(to chan<- prometheus.Metric, st *kv.FollowStatus, labels ...string) {
	send := func(desc *prometheus.Desc, value float64, first ...string) {
		to <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value,
			append(first, labels...)...)
	}
	if o := st.Verdict; o != nil {
		promotable, loss := 0.0, math.Inf(1)
		if o.Promotable {
			promotable = 1
		}
		if o.Loss != nil {
			loss = o.Loss.Seconds
		}
		send(g.promotable, promotable)
		send(g.loss, loss)
	}
	if st.SourceFence != "" {
		send(g.fence, 1, string(st.SourceFence))
		send(g.renewals, float64(st.SourceRenewals))
	}
}
