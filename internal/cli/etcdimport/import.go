package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// Import imports keys. The summary is valid even after an error. Until the first write it
// fails fast; later it retries temporary errors. It returns ErrNotEmpty, ErrOtherSource,
// ErrOvertaken, ErrDiffers, kv.ErrInvalid, errors of either side, and the cause of ctx
// when that ends. After any error, another call of Import resumes it.
func Import(ctx context.Context, o Options) (Summary, error) {
	if err := o.complete(); err != nil {
		return Summary{}, err
	}
	j := newJob(&o)
	if err := j.begin(ctx, o.Overwrite); err != nil {
		return j.summary, err
	}
	err := j.run(ctx, &o)
	if j.target.mark.Copied {
		j.summary.Position = max(j.target.mark.Revision, j.progress.Position)
		j.summary.Head = max(j.progress.Head, j.summary.Position)
	}
	j.summary.Leases = j.copier.count()
	return j.summary, err
}

// job is a running import.
type job struct {
	source    *source
	target    *target
	copier    *leaseCopier
	logger    *slog.Logger
	untilIdle time.Duration
	retryFor  time.Duration
	report    func(Progress)
	progress  Progress
	summary   Summary
}

func newJob(o *Options) *job {
	keys := kv.PrefixRange(o.Prefix)
	p := &retrier{each: o.RequestTimeout, total: o.RetryFor, logger: o.Logger}
	s := &source{client: o.From, keys: keys, retrier: p}
	return &job{
		source: s, target: newTarget(o, keys, p), copier: newLeaseCopier(o, s, p), logger: o.Logger,
		untilIdle: o.UntilIdle, retryFor: o.RetryFor, report: o.Progress,
	}
}

func (j *job) reportProgress() { j.report(j.progress) }

// beginAttempts limits the tries at taking over a mark. A late write of a killed import
// may change it once.
const beginAttempts = 3

// begin checks the target, and writes the first mark or takes over an existing one.
func (j *job) begin(ctx context.Context, overwrite bool) error {
	for attempt := 1; ; attempt++ {
		err := j.beginOnce(ctx, overwrite)
		// A request that timed out had no effect.
		again := errors.Is(err, ErrOvertaken) || errors.Is(err, kv.ErrTimeout)
		if !again || ctx.Err() != nil || attempt == beginAttempts {
			return err
		}
	}
}

func (j *job) beginOnce(ctx context.Context, overwrite bool) error {
	at, resumes, err := j.inspect(ctx, overwrite)
	first := mark{Source: at.cluster, Revision: at.revision}
	switch {
	case err != nil:
		return err
	case resumes:
		return j.resume(ctx, at)
	case j.target.markRevision != 0:
		return j.target.commit(ctx, nil, first)
	}
	return j.target.create(ctx, first)
}

// inspect loads the mark, and refuses a target that the import must not write to.
func (j *job) inspect(ctx context.Context, overwrite bool) (at sourceHead, resumes bool, _ error) {
	at, err := j.source.head(ctx)
	if err != nil {
		return at, false, fmt.Errorf("source: %w", err)
	}
	j.summary.Source, j.progress.Head = at.cluster, at.revision
	found, err := j.target.load(ctx)
	if err != nil && !errors.Is(err, errMark) {
		return at, false, fmt.Errorf("target: %w", err)
	}
	if err := j.refuseItself(ctx, at); err != nil {
		return at, false, err
	}
	if resumes = found && err == nil && j.target.mark.Source == at.cluster; resumes || overwrite {
		return at, resumes, nil
	}
	return at, false, j.refuse(ctx, found, err)
}

// refuseItself refuses a target that is the source.
func (j *job) refuseItself(ctx context.Context, at sourceHead) error {
	var st kv.Status
	err := j.target.once(ctx, func(ctx context.Context) (err error) {
		st, err = j.target.store.Status(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	if st.Tenants.Count == 0 && len(st.Shards) == 1 && st.Shards[0].ID.IsTenant() {
		st.Cluster = follow.TenantID(st.Cluster, st.Shards[0].ID) // as etcd's API has it
	}
	if st.Cluster == at.cluster {
		return kv.Invalid("source and target are the same cluster, %v", st.Cluster)
	}
	return nil
}

// refuse refuses a target that is not ready for a first import.
func (j *job) refuse(ctx context.Context, found bool, unreadable error) error {
	switch {
	case unreadable != nil:
		return fmt.Errorf("target: key %q: %w", j.target.markKey, unreadable)
	case found:
		return fmt.Errorf("%w: %v, the source is %v", ErrOtherSource, j.target.mark.Source,
			j.summary.Source)
	}
	empty, err := j.target.isEmpty(ctx)
	switch {
	case err != nil:
		return fmt.Errorf("target: %w", err)
	case !empty:
		return fmt.Errorf("%w in the range %v", ErrNotEmpty, j.target.keys)
	}
	return nil
}

// resume takes over the existing mark.
func (j *job) resume(ctx context.Context, at sourceHead) error {
	next := j.target.mark
	if next.Revision > at.revision {
		return kv.Invalid("the source is at revision %d, but was imported up to %d before: "+
			"it has lost data or was restored, so import it again with --overwrite",
			int64(at.revision), int64(next.Revision))
	}
	j.summary.Resumed = true
	intact, err := j.copier.adopt(ctx, next.Revision)
	if err != nil {
		return fmt.Errorf("leases: %w", err)
	}
	if !intact {
		next.Revision, next.Copied, next.After = at.revision, false, nil
	}
	return j.target.commit(ctx, nil, next)
}

// currentHead returns the source's current revision, after retries if necessary.
func (j *job) currentHead(ctx context.Context) (sourceHead, error) {
	var at sourceHead
	err := j.source.retry(ctx, "ask the source where it is",
		func(ctx context.Context) (err error) {
			at, err = j.source.head(ctx)
			return err
		})
	return at, err
}

// run does the rest of the import after the mark, and then deletes the mark.
func (j *job) run(ctx context.Context, o *Options) error {
	if err := j.runPhases(ctx, o); err != nil {
		return err
	}
	if err := j.target.finish(ctx); err != nil {
		return err
	}
	j.summary.Finished = true
	return nil
}

// runPhases runs the phases, while the copier keeps the leases alive.
func (j *job) runPhases(ctx context.Context, o *Options) error {
	keeping, stop := context.WithCancel(ctx)
	var copier sync.WaitGroup
	copier.Go(func() { j.copier.run(keeping) })
	defer func() {
		stop()
		copier.Wait()
		// Also for an interrupted import, which may be resumed soon.
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalRenewTimeout)
		defer cancel()
		j.copier.renewAll(last)
	}()
	err := j.phases(ctx, o)
	if err == nil {
		err = j.source.retry(ctx, "the leases of the source", j.copier.poll)
	}
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			return cause
		}
		return err
	}
	return nil
}

// finalRenewTimeout bounds the last keep-alives.
const finalRenewTimeout = 5 * time.Second

func (j *job) phases(ctx context.Context, o *Options) error {
	if j.target.mark.Copied && !o.Follow {
		// The target of an import that followed must end at the source's current
		// revision.
		if err := j.beginCopy(ctx); err != nil {
			return err
		}
	}
	if !j.target.mark.Copied {
		if err := j.copyAll(ctx); err != nil {
			return err
		}
	}
	if o.Follow {
		if err := j.followAll(ctx); err != nil {
			return err
		}
	}
	if o.Verify {
		if err := j.verify(ctx); err != nil {
			return err
		}
	}
	return j.passSource(ctx, o.Overwrite)
}
