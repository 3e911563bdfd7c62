package nodelog

import "github.com/prometheus/client_golang/prometheus"

var droppedDesc = prometheus.NewDesc("miruvor_logging_dropped_lines_total",
	"Log lines dropped because the log was not read, or by the rate limit.",
	[]string{"cause"}, nil)

// Unread returns how many lines were dropped because they could not be written.
func (l *Log) Unread() int64 { return l.unread.Load() }

var _ prometheus.Collector = (*Log)(nil)

// Describe implements prometheus.Collector.
func (l *Log) Describe(ch chan<- *prometheus.Desc) { ch <- droppedDesc }

// Collect implements prometheus.Collector.
func (l *Log) Collect(ch chan<- prometheus.Metric) {
	for cause, lines := range map[string]int64{
		"unread": l.unread.Load(), "repeated": l.limit.repeated.Load(),
	} {
		ch <- prometheus.MustNewConstMetric(droppedDesc, prometheus.CounterValue,
			float64(lines), cause)
	}
}
