package meter

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

const slowTopic = "slow"

// SlowLimitDefault is the default of SlowQuery.Limit.
const SlowLimitDefault = 20

// SlowQuery asks for the newest Limit slow requests that are at most Since old; 0 is any age.
type SlowQuery struct {
	Since time.Duration `json:"since"`
	Limit int           `json:"limit"`
}

// SlowReport says which requests were slow, and why.
type SlowReport struct {
	Scope
	// Findings are sentences that name slow disks and the main cause.
	Findings []string   `json:"findings"`
	Nodes    []SlowNode `json:"nodes"`
	// Requests are the newest first.
	Requests []*SlowRequest `json:"requests"`
}

// SlowNode is a node in a SlowReport.
type SlowNode struct {
	Source
	Threshold float64 `json:"threshold_ms"`
	// Count is the number of its slow requests since it started.
	Count int64 `json:"slow_requests"`
	// SyncMean is over the last seconds in which its log was written, SyncMax over WindowMax.
	SyncMean float64 `json:"sync_mean_ms"`
	SyncMax  float64 `json:"sync_max_ms"`
	SlowDisk bool    `json:"slow_disk"`
}

// slowAnswer is one node's part of a SlowReport.
type slowAnswer struct {
	Node     SlowNode       `json:"node"`
	Requests []*SlowRequest `json:"requests"`
}

// Slow reports the slow requests and disks of the cluster.
func (m *Meter) Slow(ctx context.Context, v Viewer, q SlowQuery) SlowReport {
	q.Limit = cmp.Or(q.Limit, SlowLimitDefault)
	report := SlowReport{Findings: []string{}, Requests: []*SlowRequest{}}
	take := func(from Source, a *slowAnswer) {
		a.Node.Source = from
		report.Nodes = append(report.Nodes, a.Node)
		for _, r := range a.Requests {
			if keys, ok := r.keys(); !ok || v.sees(keys) {
				report.Requests = append(report.Requests, r)
			}
		}
	}
	report.Scope = gather(ctx, m.node, slowTopic, v, q, take)
	newestFirst := func(a, b *SlowRequest) int { return b.Time.Compare(a.Time) }
	slices.SortStableFunc(report.Requests, newestFirst)
	report.Requests = report.Requests[:min(len(report.Requests), q.Limit)]
	report.findSlowDisks()
	report.findMainCause()
	return report
}

func (m *Meter) ownSlow(v Viewer, q SlowQuery) slowAnswer {
	l := &m.slow
	l.addSyncs(m.node.TakeSyncs())
	l.mu.Lock()
	defer l.mu.Unlock()
	a := slowAnswer{Node: SlowNode{Threshold: Millis(min(m.opts.SlowRequest, m.opts.SlowResponse))}}
	for _, count := range l.byCause {
		a.Node.Count += count
	}
	a.Node.SyncMean, a.Node.SyncMax = l.syncMillis()
	for _, r := range slices.Backward(l.requests) {
		if len(a.Requests) >= q.Limit || q.Since > 0 && time.Since(r.Time) > q.Since {
			break
		}
		if v.made(r.User, r.shard) {
			a.Requests = append(a.Requests, r)
		}
	}
	if v.Tenant != kv.DefaultTenant { // the node's figures tell of other tenants
		a.Node = SlowNode{Threshold: a.Node.Threshold, Count: int64(len(a.Requests))}
	}
	return a
}

// findMainCause names the cause whose requests have taken the most time.
func (r *SlowReport) findMainCause() {
	millis, counts, main := map[string]float64{}, map[string]int{}, ""
	for _, req := range r.Requests {
		cause := req.Cause.String()
		counts[cause]++
		if millis[cause] += req.Duration; millis[cause] > millis[main] {
			main = cause
		}
	}
	if main != "" {
		r.Findings = append(r.Findings, fmt.Sprintf("the main cause is %s, in %d of %d requests",
			main, counts[main], len(r.Requests)))
	}
}
