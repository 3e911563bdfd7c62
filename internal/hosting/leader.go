package hosting

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
)

const (
	stepInterval = 500 * time.Millisecond
	// An action that is still due is repeated after a pause, which doubles up to a bound.
	repeatMin = time.Second
	repeatMax = 5 * time.Minute
	// importPoll is that pause for a claim that waits for an import. It costs only a read.
	importPoll = 3 * time.Second
)

// Run does the work of the system shard's leader whenever this node is that, until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	var seen map[jobState]sighting
	var tried map[tenancy.Action]attempt
	m.cfg.Runtime.Parallel(func() {
		for m.cfg.Runtime.AwaitBeat(ctx, stepInterval) {
			seen = m.abandonOverdue(ctx, seen)
		}
	}, func() {
		for m.cfg.Runtime.AwaitBeat(ctx, stepInterval) {
			tried = m.step(ctx, tried)
			m.failures.Store(new(failures(tried)))
		}
	})
}

func (m *Manager) leads() bool {
	st := m.cfg.Node.Standing()
	return st.Leader == st.Node
}

// due returns the actions that are due. A standby or a fenced cluster has none.
func (m *Manager) due(ctx context.Context) []tenancy.Action {
	d, err := m.cfg.Users.Demand(ctx, false)
	if mode, _ := m.cfg.Node.Mode(); err != nil || mode != wire.ModePrimary {
		return nil
	}
	return tenancy.Step(m.cfg.Node.ShardMap(), d)
}

// attempt is the last one of an action.
type attempt struct {
	ended time.Time
	pause time.Duration
	// problem is empty unless it has failed.
	problem string
}

// repeat makes the attempt after last, and logs a new problem.
func (m *Manager) repeat(ctx context.Context, a tenancy.Action, last attempt) attempt {
	err := m.do(ctx, a)
	next := attempt{ended: m.cfg.Runtime.Now(), pause: min(max(2*last.pause, repeatMin), repeatMax)}
	if err == nil || ctx.Err() != nil {
		return next
	}
	if next.problem = err.Error(); next.problem != last.problem {
		m.cfg.Log.Warn("a change of tenants has failed, and is tried again", "action", a.Kind,
			"prefix", a.Prefix, "err", err)
	}
	if errors.Is(err, errImporting) {
		next.pause = importPoll
	}
	return next
}

// failures describes the first few attempts that have failed.
func failures(tried map[tenancy.Action]attempt) (all []string) {
	const listedMax = 3
	for a, last := range tried {
		if last.problem != "" {
			all = append(all, fmt.Sprintf("can't %v: %s", a, last.problem))
		}
	}
	if slices.Sort(all); len(all) > listedMax {
		return append(all[:listedMax],
			fmt.Sprintf("%d changes of tenants fail in all; the log has them", len(all)))
	}
	return all
}

// Failures describes the actions that this node, as the leader, has tried in vain.
func (m *Manager) Failures() []string { return *cmp.Or(m.failures.Load(), new([]string)) }

// step does the actions that are due, and returns their attempts.
func (m *Manager) step(
	ctx context.Context, before map[tenancy.Action]attempt,
) map[tenancy.Action]attempt {
	if !m.leads() {
		return nil
	}
	tried := map[tenancy.Action]attempt{}
	for _, a := range m.due(ctx) {
		last, again := before[a]
		if !again || m.cfg.Runtime.Now().Sub(last.ended) >= last.pause {
			last = m.repeat(ctx, a, last)
		}
		tried[a] = last
	}
	return tried
}

// Settle does the actions that are due for some prefixes, on any node. It also waits for the jobs
// that others run for them. It leaves those that fail to the leader.
func (m *Manager) Settle(ctx context.Context, prefixes []string) {
	due := m.due(ctx)
	if len(due) > 0 && due[0].Kind == tenancy.Import {
		_ = m.do(ctx, due[0])
		due = m.due(ctx)
	}
	for _, a := range due {
		if slices.Contains(prefixes, a.Prefix) {
			_ = m.do(ctx, a)
		}
	}
	hasJob := func(prefix string) bool {
		s := tenancy.Overlapping(m.cfg.Node.ShardMap(), []byte(prefix))
		return s != nil && s.Tenant.Job != 0
	}
	for slices.ContainsFunc(prefixes, hasJob) && m.cfg.Runtime.Sleep(ctx, retryPause) {
		continue
	}
}

func (m *Manager) do(ctx context.Context, a tenancy.Action) (err error) {
	switch a.Kind {
	case tenancy.Import:
		err = m.Import(ctx)
	case tenancy.Clear:
		// After a recovery, the old copy may be the last.
		if _, err = m.FirstKey(ctx, a.Shard); err == nil {
			_, err = m.clear(ctx, a.Shard)
		}
	case tenancy.Release:
		err = m.release(ctx, a.Shard)
	case tenancy.Claim:
		err = m.claimWanted(ctx, a.Prefix)
	}
	return err
}

// jobsTopic asks a node for the jobs that it runs.
const jobsTopic = "tenant-jobs"

func (m *Manager) answerJobs([]byte) []byte {
	jobs := []tenancy.Job{}
	for j := range m.running.Range {
		jobs = append(jobs, j.(tenancy.Job))
	}
	answer, _ := json.Marshal(jobs) // numbers can't fail
	return answer
}

// askJobs returns the jobs that run, and whether all nodes have answered.
func (m *Manager) askJobs(ctx context.Context) (running []tenancy.Job, complete bool) {
	complete = true
	for _, a := range m.cfg.Node.AskAll(ctx, jobsTopic, nil) {
		var some []tenancy.Job
		if json.Unmarshal(a.Data, &some) != nil {
			complete = false
		}
		running = append(running, some...)
	}
	return running, complete
}

type jobState struct {
	job   tenancy.Job
	state placement.TenantState
}

// sighting is when the leader first saw a job in its state, and when a node last reported it.
type sighting struct{ first, reported time.Time }

// abandonOverdue abandons the jobs that no node runs, and returns the sightings of all.
func (m *Manager) abandonOverdue(
	ctx context.Context, before map[jobState]sighting,
) map[jobState]sighting {
	shards := m.cfg.Node.ShardMap() // first: a job runs before its entry exists
	if !tenancy.HasJobs(shards) || !m.leads() {
		return nil
	}
	running, complete := m.askJobs(ctx)
	seen, now := map[jobState]sighting{}, m.cfg.Runtime.Now()
	for _, s := range shards.Tenants {
		if s.Tenant.Job == 0 {
			continue
		}
		key := jobState{tenancy.Job(s.Tenant.Job), s.Tenant.State}
		at, runs := cmp.Or(before[key], sighting{now, now}), slices.Contains(running, key.job)
		if runs {
			at.reported = now
		}
		seen[key] = at
		if tenancy.IsOverdue(s.Tenant, tenancy.Sighting{
			Silent: now.Sub(at.reported), Gone: complete && !runs, InState: now.Sub(at.first),
		}) && key.job.Shard(m.cfg.Node.ShardMap()) != nil {
			err := m.cfg.Node.ChangeMap(ctx, key.job.Abandon())
			m.cfg.Log.Warn("a tenant's job is abandoned", "tenant", s.Tenant.Name, "shard", s.ID,
				"state", key.state, "err", err)
		}
	}
	return seen
}
