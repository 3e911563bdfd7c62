package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// errLost means that leases in the target have expired, and their keys were deleted.
var errLost = errors.New("leases expired in the target")

// watchPauseMax is the longest time between two attempts to watch the source.
const watchPauseMax = 5 * time.Second

// followAll replicates the source's changes until it has been idle for untilIdle, or ctx ends.
func (j *job) followAll(ctx context.Context) error {
	var failing time.Time
	var backoff sched.Backoff
	for {
		before := j.target.mark.Revision
		err := j.follow(ctx)
		switch {
		case err == nil || ctx.Err() != nil:
			return err
		case errors.Is(err, errSourceCompacted) || errors.Is(err, errLost):
			j.logger.Warn("comparing all keys again", "reason", err)
			if err := j.again(ctx); err != nil {
				return err
			}
			continue
		case !isWatchError(err):
			return err
		}
		if j.target.mark.Revision > before || failing.IsZero() {
			failing = time.Now()
			backoff.Reset()
		}
		if !kv.IsTemporary(err) || time.Since(failing) >= j.retryFor {
			return err
		}
		j.logger.Warn("the watch of the source was interrupted and is restarted",
			"from", int64(j.target.mark.Revision)+1, "error", err)
		if !(sched.RealTime{}).Sleep(ctx, backoff.Next(watchPauseMax)) {
			return ctx.Err()
		}
	}
}

// again compares all keys, as in a copy.
func (j *job) again(ctx context.Context) error {
	j.copier.takeLost()
	if err := j.beginCopy(ctx); err != nil {
		return err
	}
	return j.copyAll(ctx)
}

// watchError is an error of the source during the watch.
type watchError struct{ error }

func (e *watchError) Unwrap() error { return e.error }

func isWatchError(err error) bool {
	var failed *watchError
	return errors.As(err, &failed)
}

// follower is a watch with its progress.
type follower struct {
	*job
	watch *etcdclient.Watch
	// watermark is the revision up to which the watch has sent all events. settled is
	// the watermark at the last tick: old releases of etcd send one before the events
	// below it, which have arrived by the next tick.
	watermark, settled kv.Revision
	// lastChange is the time of the last change.
	lastChange time.Time
	saved      time.Time
}

// tickInterval is the time between two requests for the source's revision.
const tickInterval = time.Second

// follow writes the changes of one watch.
func (j *job) follow(ctx context.Context) error {
	position := j.target.mark.Revision
	j.progress = Progress{
		Phase: Following, Position: position, Head: max(position, j.progress.Head),
	}
	j.reportProgress()
	w, err := etcdclient.StartWatch(clientv3.WithRequireLeader(ctx),
		j.source.from.(etcd).client.ActiveConnection(), j.source.keys, position+1)
	if err != nil {
		return &watchError{translate(err)}
	}
	defer w.Close()
	f := &follower{job: j, watch: w, lastChange: time.Now(), saved: time.Now()}
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	for {
		select {
		case message, ok := <-w.Responses:
			if !ok {
				return &watchError{translate(w.Err)}
			}
			err = f.take(ctx, message)
		case <-ticker.C:
			var idle bool
			if idle, err = f.tick(ctx); idle {
				return nil
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		switch {
		case err != nil:
			return err
		case j.copier.takeLost():
			return errLost
		}
	}
}

// take writes the changes of message and of any messages queued behind it.
func (f *follower) take(ctx context.Context, message kv.WatchResponse) error {
	var pending group
	for more := true; more; {
		f.watermark = max(f.watermark, message.Revision)
		for _, c := range f.changesOf(message.Events) {
			if err := f.add(ctx, &pending, &c); err != nil {
				return err
			}
		}
		select {
		case message, more = <-f.watch.Responses:
		default:
			more = false
		}
	}
	return f.write(ctx, &pending)
}

// add adds a change to the pending ones. If they can't be written together, it writes
// the pending ones first.
func (f *follower) add(ctx context.Context, pending *group, c *change) error {
	if c.revision <= f.target.mark.Revision {
		return nil
	}
	// The mark is an operation, too.
	if !pending.fits(c, f.target.limits.OpsMax-1, groupBytesGoal) {
		if err := f.write(ctx, pending); err != nil {
			return err
		}
	}
	pending.add(c)
	return nil
}

// write writes the pending changes, with the mark.
func (f *follower) write(ctx context.Context, pending *group) error {
	if len(pending.ops) == 0 {
		return nil
	}
	if err := f.target.reach(ctx, pending.last-1); err != nil {
		return err
	}
	limits := f.target.limits
	parts := split(pending.ops, limits.OpsMax, limits.RequestBytesMax-len(f.target.markKey))
	if len(parts) > 1 {
		f.logger.Warn("a revision exceeds the limits of the target and is written in parts",
			"revision", int64(pending.last), "changes", len(pending.ops), "parts", len(parts))
	}
	for i, ops := range parts {
		next := f.target.mark
		if i == len(parts)-1 {
			next.Revision = pending.last
		}
		err := f.job.write(ctx, ops, func(ctx context.Context, ops []kv.Op) error {
			return f.target.commit(ctx, ops, next)
		})
		if err != nil {
			return fmt.Errorf("revision %d: %w", int64(pending.last), err)
		}
	}
	f.countOps(pending.ops)
	f.progress.Keys += int64(len(pending.ops))
	f.progress.Bytes += int64(pending.bytes)
	f.lastChange, f.saved = time.Now(), time.Now()
	f.locate()
	*pending = group{}
	return f.copier.revokeEnded(ctx, f.target.mark.Revision)
}

// locate updates the position of the target.
func (f *follower) locate() {
	f.progress.Position = max(f.target.mark.Revision, f.watermark)
	f.progress.Head = max(f.progress.Head, f.progress.Position)
}

// saveInterval is the time between two updates of the mark if there are no changes.
const saveInterval = 10 * time.Second

// tick updates the replication lag, and reports whether the import may end.
func (f *follower) tick(ctx context.Context) (idle bool, err error) {
	at, err := f.source.head(ctx)
	if err != nil {
		return false, &watchError{fmt.Errorf("get the revision of the source: %w", err)}
	}
	f.watch.Progress()
	if err := f.target.reach(ctx, f.watermark); err != nil {
		return false, err
	}
	if at.revision > f.progress.Head {
		f.lastChange = time.Now()
	}
	f.progress.Head = at.revision
	f.locate()
	f.reportProgress()
	if f.settled > f.target.mark.Revision && time.Since(f.saved) >= saveInterval {
		f.saved = time.Now()
		next := f.target.mark
		next.Revision = f.settled
		if err := f.target.commit(ctx, nil, next); err != nil {
			return false, err
		}
	}
	f.settled = f.watermark
	if err := f.copier.revokeEnded(ctx, f.progress.Position); err != nil {
		return false, err
	}
	var idleAt kv.Revision
	if f.untilIdle > 0 && f.progress.Lag() == 0 && time.Since(f.lastChange) >= f.untilIdle {
		idleAt = f.progress.Head
	}
	return f.team.mayEnd(f.job, idleAt), nil
}

// groupBytesGoal is the size at which a group is large enough.
const groupBytesGoal = 256 << 10

// group has consecutive revisions that are written together. No key is in two of them.
type group struct {
	ops   []kv.Op
	keys  map[string]bool
	bytes int
	last  kv.Revision
}

// fits reports whether c can be written together with the group. An empty group accepts
// any change.
func (g *group) fits(c *change, opsMax, bytesMax int) bool {
	if len(g.ops) == 0 {
		return true
	}
	if len(g.ops)+len(c.ops) > opsMax || g.bytes+c.bytes > bytesMax {
		return false
	}
	for _, op := range c.ops {
		if g.keys[string(opKey(op))] {
			return false
		}
	}
	return true
}

func (g *group) add(c *change) {
	if g.keys == nil {
		g.keys = map[string]bool{}
	}
	for _, op := range c.ops {
		g.keys[string(opKey(op))] = true
	}
	g.ops = append(g.ops, c.ops...)
	g.bytes += c.bytes
	g.last = c.revision
}

func opKey(op kv.Op) []byte {
	if op.Put != nil {
		return op.Put.Key
	}
	return op.Delete.Start
}
