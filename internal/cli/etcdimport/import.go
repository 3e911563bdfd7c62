package etcdimport

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
)

// Import imports keys. The summary is valid even after an error. Until the first write it
// fails fast; later it retries temporary errors. It returns ErrNotEmpty, ErrOtherSource,
// ErrOvertaken, ErrDiffers, kv.ErrInvalid, errors of either side, and the cause of ctx
// when that ends. After any error, another call of Import resumes it.
func Import(ctx context.Context, o Options) (Summary, error) {
	all, err := newJobs(ctx, &o)
	if err != nil {
		return Summary{}, err
	}
	if err := all.begin(ctx); err != nil {
		return all[0].summary, err
	}
	if err = all.run(ctx, &o); err == nil {
		err = all.inTurn(ctx, (*job).finish)
	}
	sum := all.summary()
	sum.Finished = err == nil
	return sum, err
}

// jobs has one for each tenant that gets keys. They take each phase together.
type jobs []*job

type phase func(*job, context.Context) error

func newJobs(ctx context.Context, o *Options) (jobs, error) {
	if err := o.complete(); err != nil {
		return nil, err
	}
	parts, err := findParts(ctx, o)
	if err != nil {
		return nil, fmt.Errorf("target: %w", err)
	}
	all := make(jobs, len(parts))
	t := &team{options: o, reports: map[*job]Progress{}, idleAt: map[*job]kv.Revision{}}
	for i := range parts {
		all[i] = newJob(o, &parts[i], t)
		t.idleAt[all[i]] = 0
	}
	return all, nil
}

// inTurn runs a phase of one job after the other.
func (all jobs) inTurn(ctx context.Context, p phase) error {
	for _, j := range all {
		if err := j.do(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// atOnce runs a phase of all jobs, until the first error.
func (all jobs) atOnce(ctx context.Context, p phase) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var running sync.WaitGroup
	for _, j := range all {
		running.Go(func() {
			if err := j.do(ctx, p); err != nil {
				fail(err)
			}
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

// checkRest refuses the targets of all jobs but the first. The first job's mark stands for the
// whole import. Without it, the others are left from a finished or abandoned one, and give no right
// to replace keys: ifStale then runs first.
func (all jobs) checkRest(ctx context.Context, ifStale phase) error {
	rest := all[1:]
	if len(rest) == 0 {
		return nil
	}
	found, err := all[0].target.load(ctx)
	if err == nil && !found {
		err = rest.inTurn(ctx, ifStale)
	}
	if err != nil {
		return err
	}
	return rest.inTurn(ctx, (*job).check)
}

// begin writes or takes over the marks. A refusal leaves none.
func (all jobs) begin(ctx context.Context) error {
	if err := all.checkRest(ctx, (*job).dropMark); err != nil {
		return err
	}
	return all.inTurn(ctx, (*job).begin)
}

// run runs the phases between the first marks and their deletion, and keeps the leases alive.
func (all jobs) run(ctx context.Context, o *Options) error {
	keeping, stop := context.WithCancel(ctx)
	var keepers sync.WaitGroup
	defer keepers.Wait()
	defer stop()
	for _, j := range all {
		keepers.Go(func() { j.keepLeases(httpclient.InTenant(keeping, j.tenant)) })
	}
	err := all.inTurn(ctx, (*job).copyUnlessFollowing)
	if err == nil && o.Follow {
		err = all.atOnce(ctx, (*job).followAll)
	}
	if err == nil && o.Verify {
		err = all.inTurn(ctx, (*job).verify)
	}
	if err == nil {
		err = all.inTurn(ctx, (*job).passSource)
	}
	if err == nil {
		err = all.inTurn(ctx, (*job).pollLeases)
	}
	if err == nil {
		err = all[1:].inTurn(ctx, (*job).warnOfSharedLeases)
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (all jobs) summary() Summary {
	sum := Summary{Source: all[0].summary.Source, Position: kv.RevisionMax}
	for _, j := range all {
		s := j.summary
		if j.target.mark.Copied {
			s.Position = max(j.target.mark.Revision, j.progress.Position)
			s.Head = max(j.progress.Head, s.Position)
		}
		sum.Position, sum.Head = min(sum.Position, s.Position), max(sum.Head, s.Head)
		sum.Keys, sum.Puts, sum.Deletes = sum.Keys+s.Keys, sum.Puts+s.Puts, sum.Deletes+s.Deletes
		sum.Bytes, sum.Verified = sum.Bytes+s.Bytes, sum.Verified+s.Verified
		sum.Rounds, sum.Resumed = max(sum.Rounds, s.Rounds), sum.Resumed || s.Resumed
		if !j.implied || !all[0].copier.all { // else the default tenant has them too
			sum.Leases += j.copier.count()
		}
	}
	return sum
}
