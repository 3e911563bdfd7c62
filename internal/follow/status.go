package follow

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// task is one of the loops of Run. A status has the problem of the first that has one.
type task int

const (
	taskReplay task = iota
	taskLag
	taskUsers
	tasks
)

// progress is what this node has seen of following.
type progress struct {
	mu       sync.Mutex
	status   kv.FollowStatus
	problems [tasks]string
	loggedAt [tasks]time.Time
	// currentAt is the last time from which the cluster has all of the source. behindAt is the
	// first after that at which the source was asked, zero if it was not.
	currentAt, behindAt time.Time
}

func (p *progress) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

func (p *progress) copied(done, total int64) {
	p.update(func() { p.status.CopiedBytes, p.status.TotalBytes = done, total })
}

func (p *progress) loss(last kv.Revision) *Loss {
	p.mu.Lock()
	defer p.mu.Unlock()
	return &Loss{p.status.SourceRevision, p.currentAt, last + ForcedBump}
}

// report records the outcome of a task's last step, and logs problems now and then.
func (s *Store) report(t task, err error) {
	p, now, due := &s.progress, s.cfg.Runtime.Now(), false
	p.update(func() {
		p.problems[t] = ""
		if err != nil {
			p.problems[t], due = err.Error(), now.Sub(p.loggedAt[t]) > promotionMax
		}
		if due {
			p.loggedAt[t] = now
		}
	})
	if due {
		s.cfg.Log.Warn("following is interrupted", "error", err)
	}
}

// measureLag measures how long the source's current revision takes to arrive, on every node.
func (s *Store) measureLag(ctx context.Context) {
	p := &s.progress
	for pause := stepPause; s.cfg.Runtime.Sleep(ctx, pause); {
		r, began := s.known.Load(), s.cfg.Runtime.Now()
		pause = pollPause
		s.closeUnused()
		if !r.forwards() {
			p.update(func() { p.behindAt, p.problems[taskLag] = time.Time{}, "" })
			continue
		}
		p.update(func() { p.behindAt = cmp.Or(p.behindAt, began) })
		err := s.awaitHead(ctx, r)
		p.update(func() {
			if err == nil {
				p.status.LagSeconds = s.since(began).Seconds()
				p.currentAt, p.behindAt = began, time.Time{}
			}
		})
		if ctx.Err() == nil && s.known.Load().forwards() {
			s.report(taskLag, err)
		}
	}
}

// awaitHead is catchUp that records both revisions.
func (s *Store) awaitHead(ctx context.Context, r *record) error {
	p := &s.progress
	position, err := s.await(ctx, 0)
	if err != nil {
		return err
	}
	p.update(func() { p.status.Revision = position })
	l, err := s.linkFor(ctx, r)
	if err != nil {
		return err
	}
	head, err := l.head(ctx, 0)
	if err != nil {
		return err
	}
	p.update(func() { p.status.SourceRevision = head })
	if head < position {
		return errDiverged
	}
	if _, err = s.await(ctx, head); err == nil {
		p.update(func() { p.status.Revision = head })
	}
	return err
}

// status returns nil for a primary that has no source.
func (s *Store) status(r *record) *kv.FollowStatus {
	if r == nil || r.Mode == wire.ModePrimary && len(r.Source) == 0 {
		return nil
	}
	p, st := &s.progress, kv.FollowStatus{Revision: r.Last}
	p.mu.Lock()
	defer p.mu.Unlock()
	if r.forwards() {
		st = p.status
		if !p.behindAt.IsZero() {
			st.LagSeconds = max(st.LagSeconds, s.since(p.behindAt).Seconds())
		}
	}
	if r.Mode != wire.ModePrimary {
		st.SourceCluster, st.Strays = r.Cluster, p.status.Strays
	}
	st.CopiedBytes, st.TotalBytes = p.status.CopiedBytes, p.status.TotalBytes
	st.State, st.Source, st.StartedOver = r.state(), r.Source, r.StartedOver
	if s.cfg.Kept != nil {
		st.Kept = s.cfg.Kept()
	}
	if st.Problem = cmp.Or(p.problems[:]...); r.Full && r.forwards() {
		st.Problem = cmp.Or(st.Problem, errOverQuota.Error())
	}
	return &st
}

// Report is the state of following on one node. That with the highest epoch is the latest.
type Report struct {
	Epoch  uint64           `json:"epoch"`
	Status *kv.FollowStatus `json:"status,omitempty"`
}

// Report returns what this node knows. It does not block.
func (s *Store) Report() Report {
	r := cmp.Or(s.known.Load(), &record{})
	return Report{r.Epoch, s.status(r)}
}

// CompleteStatus adds the state of following to the node's status. It does not block.
func (s *Store) CompleteStatus(st *kv.Status) {
	st.Follow = s.status(s.known.Load())
	st.Revision = max(st.Revision, s.forwarded.last.Get()) // a client has seen that here
	if mode, epoch := s.Mode(); !st.Ready || mode != wire.ModeCopying && !s.isNew(epoch) {
		return
	}
	st.Ready, st.Waiting = false, "the copy of the source"
	switch f := st.Follow; {
	case f == nil:
	case f.Problem != "":
		st.Waiting += ": " + f.Problem
	case f.TotalBytes > 0:
		st.Waiting += fmt.Sprintf(": %d %%", 100*f.CopiedBytes/f.TotalBytes)
	default:
		st.Waiting += " at " + strings.Join(f.Source, ",")
	}
}

var (
	stateMetric = prometheus.NewDesc("miruvor_follow_state",
		"1 for the cluster's state: copying, following, promoting, primary or fenced.",
		[]string{"state"}, nil)
	lagMetric = prometheus.NewDesc("miruvor_follow_lag_seconds",
		"How far the cluster is behind its source. It grows while the source is unreachable.",
		nil, nil)
	copiedMetric = prometheus.NewDesc("miruvor_follow_copied_ratio",
		"The part of the source's snapshot that this node has copied, while it does so.", nil, nil)
	forwardedMetric = prometheus.NewDesc("miruvor_follow_forwarded_writes_total",
		"Writes of keys that this node has passed to the source.", nil, nil)
)

// Describe implements prometheus.Collector.
func (s *Store) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(s, to) }

// Collect implements prometheus.Collector.
func (s *Store) Collect(to chan<- prometheus.Metric) {
	st := cmp.Or(s.status(s.known.Load()), &kv.FollowStatus{State: kv.Primary})
	s.forwarded.mu.Lock()
	total := s.forwarded.total
	s.forwarded.mu.Unlock()
	copied := float64(st.CopiedBytes) / float64(max(st.TotalBytes, 1))
	to <- prometheus.MustNewConstMetric(stateMetric, prometheus.GaugeValue, 1, string(st.State))
	to <- prometheus.MustNewConstMetric(lagMetric, prometheus.GaugeValue, st.LagSeconds)
	to <- prometheus.MustNewConstMetric(copiedMetric, prometheus.GaugeValue, copied)
	to <- prometheus.MustNewConstMetric(forwardedMetric, prometheus.CounterValue, float64(total))
}
