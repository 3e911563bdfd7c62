package online

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/versions"
)

// RestoreOptions configure Restore. The zero RestoreOptions are usable.
type RestoreOptions struct {
	// QuotaBytes is 0 for the tenant's quota, or else the one in the backup.
	QuotaBytes int64
	// Bump is how far the first revision is above those of the backup and the old shard. With nil
	// it is above all that clients can have seen, also of a tenant that was deleted.
	Bump *kv.Revision
	// Force replaces a tenant that does not answer.
	Force bool
	// Users exist already, and join the tenant. Without any, a new tenant gets one of its name.
	Users []string
}

// Restore replaces the data of a tenant by src, or creates the tenant. After an error the tenant
// has either all its old data or all the new.
func (s *Service) Restore(
	ctx context.Context, src *Source, opts RestoreOptions,
) (*kvjson.RestoredTenant, error) {
	j := &restoreJob{Config: s.cfg, src: src, opts: opts, temp: s.temp(ctx)}
	if err := j.run(ctx); err != nil {
		s.restores.WithLabelValues("failed").Inc()
		return nil, err
	}
	s.restores.WithLabelValues("done").Inc()
	s.cfg.Log.Info("tenant restored", "tenant", j.done.Name, "shard", j.done.Shard,
		"from_revision", int64(j.done.From), "revision", int64(j.done.Revision),
		"saved", j.done.Saved, event.Repair)
	return &j.done, nil
}

type restoreJob struct {
	Config
	src  *Source
	opts RestoreOptions
	done kvjson.RestoredTenant
	// store is the new shard, and filled the revision of the file in it.
	store  kv.Store
	filled kv.Revision
	// hasOldData is set once the old shard has answered that it has had a write.
	hasOldData bool
	temp       versions.Temp
}

func (j *restoreJob) run(ctx context.Context) error {
	old := j.src.old
	j.done = kvjson.RestoredTenant{
		Name: old.Name, From: j.src.keys.Head().Revision, Created: old.Shard == 0,
		Nameless: j.src.nameless,
	}
	switch first, err := j.firstRevision(ctx); { // a refusal should cost no shard
	case err != nil:
		return err
	case first >= kv.BumpMax:
		return kv.Invalid("the tenant would begin at revision %d, and the limit is %d; miruvor "+
			"restore makes a cluster of the file", int64(first), int64(kv.BumpMax))
	}
	quota, err := j.quota(ctx)
	saveMore, stopSaving := iter.Pull(j.saving(ctx))
	defer stopSaving()
	n := auth.NewTenant{
		Name: old.Name, Users: j.opts.Users, QuotaBytes: quota, Share: j.src.saved.Share,
		Prepare: andThen(j.fill, saveMore), Finish: andThen(j.raiseRevision, saveMore),
		Force: j.opts.Force, Former: j.src.former,
	}
	if err == nil && j.done.Created && len(n.Users) == 0 {
		j.done.User, j.done.Password = old.Name, rand.Text()
		n.PasswordHash, err = j.Users.HashPassword(ctx, j.done.Password)
	}
	if err != nil {
		return err
	}
	return j.Users.RestoreTenant(ctx, n, old.Shard)
}

// saving saves the old shard in two steps, and yields the result of each. The first step writes
// most of the file while the shard serves. The second adds the last writes, once it is fenced.
func (j *restoreJob) saving(ctx context.Context) iter.Seq[error] {
	return func(yield func(error) bool) {
		if !j.hasOldData {
			return
		}
		isFenced := sync.OnceValue(func() bool { return yield(nil) })
		isAbandoned := false
		opts := etcdfile.Options{Temp: j.temp, StopWrites: func() error {
			if isAbandoned = !isFenced(); isAbandoned {
				return context.Canceled
			}
			return nil
		}}
		var err error
		if j.done.Saved, err = j.Save(ctx, j.src.old.Shard, opts); err != nil && !isAbandoned {
			yield(fmt.Errorf("the tenant is unchanged, since its data can't be saved: %w", err))
		}
	}
}

// andThen returns a step of hosting.Fill that is followed by a step of saving.
func andThen(
	step func(context.Context, kv.ShardID) error, saveMore func() (error, bool),
) func(context.Context, kv.ShardID) error {
	return func(ctx context.Context, shard kv.ShardID) error {
		err := step(ctx, shard)
		if err == nil {
			err, _ = saveMore()
		}
		return err
	}
}

// quota returns 0 if the tenant keeps its own, which may change during the restore.
func (j *restoreJob) quota(ctx context.Context) (int64, error) {
	shards, err := j.Node.TenantShards(ctx, false)
	isOld := func(s kv.TenantShard) bool { return s.ID == j.src.old.Shard }
	if slices.ContainsFunc(shards, isOld) {
		return j.opts.QuotaBytes, nil
	}
	return cmp.Or(j.opts.QuotaBytes, j.src.saved.QuotaBytes), err
}

// firstRevision returns the revision at which the new shard has to begin.
func (j *restoreJob) firstRevision(ctx context.Context) (kv.Revision, error) {
	old, err := j.oldRevision(ctx)
	now := sched.Now(j.Node)
	switch {
	case err != nil:
		return 0, err
	case j.opts.Bump == nil:
		ofFile := kv.RevisionAfter(j.done.From, j.src.header.Time, now)
		return max(ofFile, kv.RevisionAfter(old, now, now)), nil
	case j.done.Created:
		return j.done.From + *j.opts.Bump, nil
	}
	return max(j.done.From, old) + max(*j.opts.Bump, kv.RestoreBumpMin), nil
}

// oldRevision returns the revision of the tenant that is replaced, or 0.
func (j *restoreJob) oldRevision(ctx context.Context) (kv.Revision, error) {
	if j.done.Created {
		return 0, nil
	}
	var state wire.Followed
	old, err := j.Node.Tenant(ctx, j.src.old.Shard)
	if err == nil {
		state, err = backup.ModeOf(ctx, old.(backup.TenantStore))
	}
	if err == nil && state.Revision > kv.FirstRevision {
		j.hasOldData = true
	}
	if errors.Is(err, kv.ErrTenantLost) {
		state.Revision, err = j.lostRevision(ctx)
	}
	switch {
	case err != nil && !j.opts.Force:
		return 0, kv.Because(err, "the tenant does not answer: %v. If its nodes are lost for "+
			"good, give --bump-revision auto", err)
	case state.Mode != wire.ModePrimary:
		return 0, kv.Invalid("the tenant follows another cluster, or is fenced; promote or " +
			"delete it first")
	}
	return state.Revision, nil
}

// lostRevision returns the revision that a recovery has chosen above all of a lost tenant.
func (j *restoreJob) lostRevision(ctx context.Context) (kv.Revision, error) {
	shards, err := j.Node.TenantShards(ctx, true)
	for i := range shards {
		if s := &shards[i]; s.ID == j.src.old.Shard && s.State.Shard.Revision > 0 {
			return max(s.State.Compacted, s.State.Shard.Revision), nil
		}
	}
	return 0, cmp.Or(err, kv.ErrNoLeader)
}

// filler is a follow.Store.
type filler interface {
	Fill(context.Context, versions.Source) error
}

// fill writes the new shard, which no client reaches yet.
func (j *restoreJob) fill(ctx context.Context, shard kv.ShardID) error {
	store, err := j.Users.Shards().Tenant(ctx, shard)
	if err != nil {
		return err
	}
	if err := store.(filler).Fill(ctx, j.src.keys); err != nil {
		return err
	}
	head := j.src.keys.Head()
	j.store, j.filled = store, head.Last()
	j.done.Shard, j.done.Compacted = shard, head.Floor
	err = j.src.keys.Leases(ctx, func(*kv.Lease) error {
		j.done.Leases++
		return nil
	})
	if err != nil {
		return err
	}
	return versions.Retry{}.Do(ctx, func(ctx context.Context) error {
		resp, err := store.Range(ctx, kv.RangeRequest{CountOnly: true})
		j.done.Revision, j.done.Keys = resp.Revision, resp.Count
		return err
	})
}

// raiseRevision puts the new shard above the old one, which clients no longer write.
func (j *restoreJob) raiseRevision(ctx context.Context, _ kv.ShardID) error {
	first, err := j.firstRevision(ctx)
	if err != nil || first <= j.filled {
		return err
	}
	j.done.Revision, j.done.Compacted = first, first
	return versions.Retry{}.Do(ctx, func(ctx context.Context) error {
		return kv.SkipTo(ctx, j.store, first)
	})
}
