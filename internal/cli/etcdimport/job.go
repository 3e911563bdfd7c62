package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// job imports the keys of one tenant.
type job struct {
	*part
	follows, overwrite bool

	source    *source
	target    *target
	copier    *leaseCopier
	logger    *slog.Logger
	untilIdle time.Duration
	retryFor  time.Duration
	team      *team
	progress  Progress
	summary   Summary
}

func newJob(o *Options, of *part, team *team) *job {
	keys := kv.PrefixRange(of.prefix)
	p := &retrier{versions.Retry{Timeout: o.RequestTimeout, For: o.RetryFor}, o.Logger}
	s := &source{from: o.origin(), keys: keys, part: of, retrier: p}
	return &job{
		part: of, follows: o.Follow, overwrite: o.Overwrite && !of.implied,
		source: s, target: newTarget(o, of, p), copier: newLeaseCopier(o, s, p), logger: o.Logger,
		untilIdle: o.UntilIdle, retryFor: o.RetryFor, team: team,
	}
}

// do runs a phase in the job's tenant.
func (j *job) do(ctx context.Context, p phase) error {
	err := p(j, httpclient.InTenant(ctx, j.tenant))
	if err != nil && j.implied {
		err = fmt.Errorf("tenant %q: %w", j.tenant, err)
	}
	return err
}

func (j *job) reportProgress() { j.team.report(j) }

// beginAttempts limits the tries at taking over a mark. A late write of a killed import
// may change it once.
const beginAttempts = 3

// begin checks the target, and writes the first mark or takes over an existing one.
func (j *job) begin(ctx context.Context) error {
	for attempt := 1; ; attempt++ {
		err := j.beginOnce(ctx)
		// A request that timed out had no effect.
		again := errors.Is(err, ErrOvertaken) || errors.Is(err, kv.ErrTimeout)
		if !again || ctx.Err() != nil || attempt == beginAttempts {
			return err
		}
	}
}

func (j *job) beginOnce(ctx context.Context) error {
	at, resumes, err := j.inspect(ctx)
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

// check is inspect, for its refusal alone.
func (j *job) check(ctx context.Context) error {
	_, _, err := j.inspect(ctx)
	return err
}

// inspect loads the mark, and refuses a target that the import must not write to.
func (j *job) inspect(ctx context.Context) (at sourceHead, resumes bool, _ error) {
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
	resumes = found && err == nil && j.target.mark.Source == at.cluster
	if resumes || j.overwrite {
		return at, resumes, nil
	}
	return at, false, j.refuse(ctx, found, err)
}

// refuseItself refuses a target that is the source.
func (j *job) refuseItself(ctx context.Context, at sourceHead) error {
	var st kv.Status
	err := j.target.Once(ctx, func(ctx context.Context) (err error) {
		st, err = j.target.store.Status(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	if isOfTenant(&st) {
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
	case !empty && j.implied:
		return kv.Invalid("it is not empty, and only --tenant with --overwrite replaces its " +
			"keys; choose others with --prefix or --tenant default")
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

// copyUnlessFollowing copies the keys, unless a watch can go on from an earlier copy.
func (j *job) copyUnlessFollowing(ctx context.Context) error {
	if j.target.mark.Copied {
		if j.follows {
			return nil
		}
		// The target of an import that followed must end at the source's current revision.
		if err := j.beginCopy(ctx); err != nil {
			return err
		}
	}
	return j.copyAll(ctx)
}

// finalRenewTimeout bounds the last keep-alives.
const finalRenewTimeout = 5 * time.Second

// keepLeases keeps the leases alive until ctx ends. It then renews them once more, also for an
// interrupted import, which may be resumed soon.
func (j *job) keepLeases(ctx context.Context) {
	j.copier.run(ctx)
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), finalRenewTimeout)
	defer cancel()
	j.copier.renewAll(last)
}

func (j *job) pollLeases(ctx context.Context) error {
	return j.source.retry(ctx, "the leases of the source", j.copier.poll)
}

func (j *job) finish(ctx context.Context) error { return j.target.finish(ctx) }

func (j *job) dropMark(ctx context.Context) error {
	if found, err := j.target.load(ctx); !found {
		return err
	}
	return j.finish(ctx)
}

// warnOfSharedLeases names the job's leases that also have other keys. A holder renews only the
// copy in its own tenant.
func (j *job) warnOfSharedLeases(ctx context.Context) error {
	isOutside := func(key []byte) bool { return !j.source.keys.Contains(key) }
	return each(j.copier.ids(), func(id kv.LeaseID) error {
		lease, err := j.source.lease(ctx, id, true)
		if slices.ContainsFunc(lease.Keys, isOutside) {
			j.logger.Warn("a lease has keys in several tenants, and must be renewed in each",
				"lease", int64(id), "tenant", j.tenant)
		}
		return err
	})
}
