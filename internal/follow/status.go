package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// task is one of the loops of Run. A status has the problem of the first that has one.
// Facts has them by their numbers, so new ones go last.
type task int

const (
	taskReplay task = iota
	taskLag
	taskUsers
	taskBegin
	// taskCheck finds what stops only a promotion.
	taskCheck
	taskTenants
	// taskReconnect tries a new connection to the source, on every node.
	taskReconnect
	// taskRaise raises the revisions after a restore or a recovery.
	taskRaise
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
	contact             contact
	// generation, seesSource, denied and renewed are for Facts.
	generation uint64
	seesSource bool
	denied     bool
	renewed    int
	// heard has the facts of the other nodes, as of heardAt.
	heard   []Facts
	heardAt time.Time
}

func (p *progress) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

func (p *progress) copied(done, total int64) {
	p.update(func() { p.status.CopiedBytes, p.status.TotalBytes = done, total })
}

// beginMeasuring forgets what was measured in another history.
func (p *progress) beginMeasuring(generation uint64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.behindAt = cmp.Or(p.behindAt, now); p.generation != generation {
		p.generation, p.currentAt = generation, time.Time{}
		p.status.Revision, p.status.SourceRevision = 0, 0
	}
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
	if errors.Is(err, kv.ErrNoLeader) {
		s.loseContact()
	}
	if due && t == taskRaise {
		s.cfg.Log.Warn("revisions are not raised yet", "error", err)
	} else if due {
		s.cfg.Log.Warn("following is interrupted", "error", err)
	}
}

// measureLag measures how long the source's current revision takes to arrive, on every node.
func (s *Store) measureLag(ctx context.Context) {
	p, checks := &s.progress, checker{Store: s}
	var reached mark
	for pause := stepPause; s.rest(ctx, pause); {
		r, began := s.known.Load(), s.cfg.Runtime.Now()
		pause = pollPause
		s.closeUnused()
		if !r.forwards() {
			p.update(func() {
				p.currentAt, p.behindAt = time.Time{}, time.Time{}
				p.problems[taskLag], p.problems[taskCheck], p.problems[taskReconnect] = "", "", ""
			})
			continue
		}
		p.beginMeasuring(r.Generation, began)
		currentAt, err := s.awaitChanges(ctx, r, &reached)
		// Equal revisions prove nothing while the histories or the users may differ.
		isSound := s.situation(r).problem(taskReplay, taskUsers) == ""
		p.update(func() {
			if err == nil {
				p.status.LagSeconds, p.behindAt = s.since(began).Seconds(), time.Time{}
			}
			if err == nil && isSound {
				p.currentAt = currentAt
			}
		})
		if ctx.Err() == nil && s.known.Load().forwards() {
			s.report(taskLag, err)
		}
		if err == nil {
			checks.check(ctx, r)
			checks.checkReconnect(ctx, r)
		}
	}
}

// awaitHead is catchUp that records both revisions. Its read of the record needs a quorum, and
// lets isInTime date the next promotion.
func (s *Store) awaitHead(ctx context.Context, r *record) error {
	p := &s.progress
	if _, err := s.read(ctx); err != nil {
		return err
	}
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
	if position, err = s.await(ctx, head); err != nil || position < head {
		return cmp.Or(err, errSuperseded)
	}
	p.update(func() { p.status.Revision = head })
	return nil
}

// status returns nil for a primary that has no source, and no doubt about its setting.
func (s *Store) status(r *record) *kv.FollowStatus {
	doubt := s.settingDoubt()
	if r == nil || r.Mode == wire.ModePrimary && len(r.Source) == 0 && doubt == "" {
		return nil
	}
	p, st := &s.progress, kv.FollowStatus{Revision: r.Last}
	p.mu.Lock()
	if r.forwards() {
		st = p.status
		if !p.behindAt.IsZero() {
			st.LagSeconds = max(st.LagSeconds, s.since(p.behindAt).Seconds())
		}
	}
	if r.Mode != wire.ModePrimary {
		st.Strays = p.status.Strays
	}
	st.CopiedBytes, st.TotalBytes = p.status.CopiedBytes, p.status.TotalBytes
	p.mu.Unlock()
	st.State, st.Source, st.StartedOver = r.state(), r.Source, r.StartedOver
	if s.cfg.Kept != nil {
		st.Kept = s.cfg.Kept()
	}
	all := s.situation(r)
	st.SourceFence, st.SourceRenewals = all.sourceFence(), all.sourceRenewals()
	if r.Mode.Replays() {
		st.Verdict, st.CalledOff = s.verdict(r), r.CalledOff
		_, lag := s.tenantVerdicts()
		st.LagSeconds = max(st.LagSeconds, lag)
	}
	st.Problem = all.problem(taskReplay, taskLag, taskUsers, taskTenants, taskReconnect)
	st.Problem = cmp.Or(st.Problem, doubt)
	if doubt != "" && st.SourceFence == kv.SourceFollows { // that is no longer so
		st.SourceFence = ""
	}
	if r.InDoubt {
		st.Problem = cmp.Or(doubt, s.either(clusterInDoubt, tenantInDoubt))
	}
	if r.Full && r.forwards() {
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
	mode, epoch := s.Mode()
	st.Follow, st.Standbys = s.status(s.known.Load()), s.standbys.list(s.cfg.Runtime.Now())
	st.Revision = max(st.Revision, s.forwarded.last.Get()) // a client has seen that here
	st.ReadOnly = s.cfg.ReadOnly
	cluster := cmp.Or(s.cfg.Cluster, s)
	known := cluster.known.Load()
	isUnread := s.tenant == nil && known == nil && epoch > 0
	if !isUnread {
		st.History = cluster.ownHistory(cmp.Or(known, &record{}))
	}
	if !st.Ready || mode != wire.ModeCopying && !s.isNew(mode, epoch) && !isUnread {
		return
	}
	st.Ready, st.Waiting = false, "the copy of the source"
	own, _ := s.Facts()
	switch f := st.Follow; {
	case s.isRaising():
		st.Waiting = "its revisions to be raised after the restore or recovery"
		if problem := own.Problems[taskRaise]; problem != "" {
			st.Waiting += ": " + problem
		}
	case isUnread:
		st.Waiting = "the state of following"
	case own.Problems[taskBegin] != "":
		st.Waiting = "an answer of the source: " + own.Problems[taskBegin]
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
	doubtMetric = prometheus.NewDesc("miruvor_follow_in_doubt",
		"1 if the cluster at --follow may be a primary beside this one, else 0.", nil, nil)
)

// Describe implements prometheus.Collector.
func (s *Store) Describe(to chan<- *prometheus.Desc) {
	prometheus.DescribeByCollect(s, to)
	clusterGauges.Describe(to)
}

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
	doubt := 0.0
	if r := s.known.Load(); r != nil && r.InDoubt || s.settingDoubt() != "" ||
		strings.Contains(st.Problem, errUnconfirmed.Error()) {
		doubt = 1
	}
	to <- prometheus.MustNewConstMetric(doubtMetric, prometheus.GaugeValue, doubt)
	clusterGauges.Collect(to, st)
}
