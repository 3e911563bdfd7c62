package admission

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// The values of the label "limit", beside the names of resources. No label names an account,
// because metrics are public.
const (
	limitTurn     = "turn"
	limitRequests = "requests"
	limitBytes    = "bytes"
	limitUnread   = "unread"
	limitOverload = "overload"
	limitMemory   = "memory_bytes"
	limitOverhead = "overhead_bytes"
	// LimitHandshakes is for a connection that is closed before its first bytes, to make room.
	LimitHandshakes = "handshakes"
)

// logInterval is the shortest time between two lines about the refusals for one limit.
const logInterval = 10 * time.Second

type shareMetrics struct {
	refused, waited             *prometheus.CounterVec
	waiting, window, held, size *prometheus.Desc
	// logAt has the ledger's age from which on a refusal is logged again, by limit.
	logAt map[string]*atomic.Int64
}

func (m *shareMetrics) init() {
	counter := func(name, help string) *prometheus.CounterVec {
		opts := prometheus.CounterOpts{Name: name, Help: help}
		c := prometheus.NewCounterVec(opts, []string{"limit"})
		c.WithLabelValues(limitTurn)
		return c
	}
	*m = shareMetrics{
		refused: counter("miruvor_share_refused_total",
			"Requests, streams and connections refused or ended for their caller's share."),
		waited: counter("miruvor_share_wait_seconds_total",
			"Time that requests have waited for their caller's share."),
		waiting: prometheus.NewDesc("miruvor_share_waiting_requests",
			"Requests that wait for their turn.", nil, nil),
		window: prometheus.NewDesc("miruvor_share_window_bytes",
			"Limit on the cost in flight while callers take turns; adapts to latency.", nil, nil),
		held: prometheus.NewDesc("miruvor_share_held",
			"What all callers hold of a resource.", []string{"limit"}, nil),
		size: prometheus.NewDesc("miruvor_share_size",
			"The node's bound for a resource, if it has one.", []string{"limit"}, nil),
		logAt: map[string]*atomic.Int64{},
	}
	for _, limit := range []string{
		limitTurn, limitRequests, limitBytes, limitUnread, limitOverload, LimitHandshakes,
	} {
		m.logAt[limit] = new(atomic.Int64)
	}
	for _, r := range rules {
		m.logAt[r.name] = new(atomic.Int64)
	}
}

// NoteRefusal counts and logs that a caller was refused for a limit.
func (l *Ledger) NoteRefusal(limit, caller string) {
	l.metrics.refused.WithLabelValues(limit).Inc()
	l.logRefusal(limit, caller)
}

func (l *Ledger) logRefusal(limit, caller string) {
	at, now := l.metrics.logAt[limit], l.age()
	if due := at.Load(); int64(now) >= due && at.CompareAndSwap(due, int64(now+logInterval)) {
		l.cfg.Log.Warn("a caller has reached a limit; see miruvor top",
			"limit", limit, "caller", caller)
	}
}

// Describe implements prometheus.Collector.
func (l *Ledger) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(l, ch) }

// Collect implements prometheus.Collector.
func (l *Ledger) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), labels...)
	}
	l.queue.mu.Lock()
	waiting, window := l.queue.waiting, l.queue.window.size
	l.queue.mu.Unlock()
	gauge(l.metrics.waiting, int64(waiting))
	gauge(l.metrics.window, window)
	l.mu.Lock()
	books, memory, overhead := l.books, l.budget.held()+l.budget.taken(), l.budget.overhead()
	l.mu.Unlock()
	if l.budget.isShort() {
		memory = max(memory, l.budget.Bytes)
	}
	if gauge(l.metrics.held, memory, limitMemory); l.budget.Bytes > 0 {
		gauge(l.metrics.size, l.budget.Bytes, limitMemory)
	}
	if gauge(l.metrics.held, overhead, limitOverhead); l.budget.OverheadBytes > 0 {
		gauge(l.metrics.size, l.budget.OverheadBytes, limitOverhead)
	}
	for _, b := range books {
		if gauge(l.metrics.held, b.total, b.name); b.size != Unlimited {
			gauge(l.metrics.size, b.size, b.name)
		}
	}
	l.metrics.refused.Collect(ch)
	l.metrics.waited.Collect(ch)
}
