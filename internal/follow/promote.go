package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// ForcedBump is how many revisions a forced promotion skips: more than the source can be ahead.
const ForcedBump kv.Revision = 1_000_000_000

// Request asks for a promotion.
type Request struct {
	// DryRun changes nothing. It watches for direct writes to the source for ObserveSeconds.
	DryRun         bool    `json:"dry_run,omitempty"`
	ObserveSeconds float64 `json:"observe_seconds,omitempty"`
	// Force promotes without the source.
	Force bool `json:"force,omitempty"`
	// Cancel calls off a promotion that has not finished.
	Cancel bool `json:"cancel,omitempty"`
}

// Result answers a Request.
type Result struct {
	State  kv.FollowState `json:"state"`
	Source []string       `json:"source"`
	// Revision is the last that the cluster has from the source.
	Revision   kv.Revision `json:"revision"`
	Comparison *Comparison `json:"comparison,omitempty"`
	Writers    *Writers    `json:"writers,omitempty"`
	// PauseMillis is how long the fence held writes.
	PauseMillis int64 `json:"pause_ms,omitempty"`
	// Loss is set if the promotion is forced, and the source not fenced.
	Loss *Loss `json:"loss,omitempty"`
}

// Loss describes what a forced promotion may lose: all that the source wrote after Result.Revision.
type Loss struct {
	// SourceRevision is the last that this node has seen there, and CurrentAt when the cluster last
	// had all of the source. They are zero if the node has started since.
	SourceRevision kv.Revision `json:"source_revision,omitempty"`
	CurrentAt      time.Time   `json:"current_at,omitzero"`
	// RaisedTo is the revision from which the cluster goes on.
	RaisedTo kv.Revision `json:"raised_to"`
}

// Promote makes a follower serve by itself, and waits for that. Once the promotion is recorded it
// goes on without the caller. Promote may be repeated. It returns kv.ErrInvalid with the reason
// if the cluster can't be promoted, or the promotion was called off.
func (s *Store) Promote(ctx context.Context, req Request) (result Result, err error) {
	r, err := s.readWhole(ctx)
	if err == nil {
		err = s.checkRequest(r, req)
	}
	switch {
	case err != nil || r.Mode == wire.ModePrimary:
	case req.Cancel:
		r, err = s.cancel(ctx, r)
	case req.Force:
		err = s.checkSourceGone(ctx, r)
	case r.state() == kv.Following || req.DryRun:
		err = s.examine(ctx, r, req, &result)
	}
	if err == nil && !req.DryRun && !req.Cancel {
		r, err = s.awaitPromotion(ctx, r, req.Force)
	}
	if err != nil {
		return Result{}, err
	}
	result.State, result.Source = r.state(), r.Source
	result.Revision, result.PauseMillis = r.Last, r.PauseMillis
	if r.Last == 0 {
		result.Revision, err = s.await(ctx, 0)
	}
	if r.Forced || req.Force && req.DryRun && r.forwards() {
		result.Loss = s.progress.loss(result.Revision)
	}
	return result, err
}

func (s *Store) checkRequest(r *record, req Request) error {
	switch {
	case req.Cancel && (req.Force || req.DryRun):
		return kv.Invalid("cancel goes with neither force nor a dry run")
	case req.ObserveSeconds < 0 || req.ObserveSeconds > observeMax.Seconds():
		return kv.Invalid("the time to observe must be from 0 to %v", observeMax)
	case r.Mode == wire.ModeCopying || s.isNew(r.Epoch):
		return kv.Invalid("the %s has no whole copy of its source yet; see %s", s.noun(),
			s.statusCommand())
	case r.state() == kv.Fenced:
		return kv.Invalid("another cluster has taken over from this one; to switch back, %s "+
			"--follow and that cluster's endpoints, then promote it",
			s.either("start this one with", "run miruvor tenant set with"))
	case len(r.Source) == 0:
		return kv.Invalid("the %s follows no other one; it was not %s with --follow", s.noun(),
			s.either("started", "created"))
	case req.Cancel && !r.forwards():
		return kv.Invalid("the %s is promoted already, and may have taken writes", s.noun())
	case r.Full && r.state() == kv.Following && !req.Cancel && !req.Force:
		return errOverQuota
	}
	return nil
}

// cancel writes a record even if it sees no promotion. That supersedes one that a command has
// proposed before it was killed.
func (s *Store) cancel(ctx context.Context, r *record) (_ *record, err error) {
	for written := false; !written && r.forwards(); {
		_, err = s.write(ctx, r.calledOff(s.promoteCommand()+" --cancel"))
		if err != nil && !errors.Is(err, errSuperseded) {
			return nil, err
		}
		r, written = s.known.Load(), err == nil
	}
	if err := s.checkRequest(r, Request{Cancel: true}); err != nil {
		return nil, err
	}
	source, err := s.sourceFor(r)
	if err == nil {
		_, err = liftFences(ctx, source, r)
	}
	if err != nil {
		err = fmt.Errorf("the promotion is called off, and the cluster lifts its fence when it "+
			"can: %w", err)
	}
	return r, err
}

// checkSourceGone refuses to lose writes without need.
func (s *Store) checkSourceGone(ctx context.Context, r *record) error {
	l, err := s.linkFor(ctx, r)
	if err == nil {
		err = l.checkUnbroken(ctx)
	}
	if err == nil {
		_, err = l.catchUp(ctx, 0)
	}
	if err == nil {
		return kv.Invalid("the source runs, so nothing need be lost: promote without --force, " +
			"or stop the source first")
	}
	return ctx.Err()
}

// awaitPromotion records a promotion unless one is under way, and returns the primary's record.
func (s *Store) awaitPromotion(ctx context.Context, r *record, force bool) (*record, error) {
	fence := cmp.Or(r.Fence, newFence(s.Standing().Cluster, s.cfg.Runtime.Random()))
	for generation := r.Generation; r.Mode != wire.ModePrimary; {
		next := *r
		switch {
		case r.Forced:
		case force && r.forwards():
			next.Fence = cmp.Or(r.Fence, newFence(s.Standing().Cluster, s.cfg.Runtime.Random()))
			next.Forced, next.Session, next.Generation = true, 0, r.Epoch+1
		case slices.Contains(r.Lifted, fence):
			return nil, kv.Invalid("the promotion was called off: %s", r.CalledOff)
		case r.Generation != generation:
			return nil, kv.Invalid("the %s is not promoted: it has started over, since %s; "+
				"ask again when it follows", s.noun(), r.StartedOver)
		case !r.forwards():
			return nil, kv.Invalid("the %s is not promoted: it is %s", s.noun(), r.state())
		default:
			fence = cmp.Or(r.Fence, fence)
			next.Fence = fence
		}
		if next.Fence != r.Fence || next.Forced != r.Forced {
			_, _ = s.write(ctx, next) // the next read shows the outcome
		}
		s.cfg.Runtime.Sleep(ctx, 4*holdStep)
		var err error
		if r, err = s.read(ctx); err != nil {
			return nil, fmt.Errorf("%w: the promotion may go on; ask again: %w", kv.ErrUncertain,
				err)
		}
	}
	return r, nil
}

// promote fences the source, gets the rest from it, and makes the cluster a primary.
func (s *session) promote(ctx context.Context) error {
	r := s.link.record
	fencedAt, err := s.drainSource(ctx, r)
	switch {
	case errors.Is(err, kv.ErrInvalid):
		_, err = s.write(ctx, r.calledOff(err.Error()))
	case err == nil:
		// r is from before the fence, so this fails if the promotion was called off since.
		next := *r
		next.Mode, next.StartedOver = wire.ModePrimary, ""
		next.Last, next.PauseMillis = s.position, s.since(fencedAt).Milliseconds()
		_, _, err = s.set(ctx, next)
	}
	return err
}

// drainSource returns once the source is fenced for r, and this cluster has all of it.
func (s *session) drainSource(ctx context.Context, r *record) (fencedAt time.Time, err error) {
	if _, err = liftFences(ctx, s.link, r); err == nil {
		err = s.loadLeases(ctx)
	}
	if err == nil {
		err = s.reconcile(ctx) // so that little is left for the pause
	}
	if err != nil {
		return fencedAt, err
	}
	if now, err := s.read(ctx); err != nil || now.Fence != r.Fence { // it was called off meanwhile
		return fencedAt, cmp.Or(err, errSuperseded)
	}
	fencedAt = s.cfg.Runtime.Now()
	if err := raiseFence(ctx, s.link, r.Fence); err != nil {
		return fencedAt, err
	}
	if err := s.getRest(ctx); err != nil {
		return fencedAt, err
	}
	stands, err := liftFences(ctx, s.link, r)
	if err == nil && !stands {
		err = kv.Invalid("somebody has disarmed the fence at the source")
	}
	return fencedAt, err
}

// getRest gets all that a fenced source has. The keys come first, since reconcile keeps a lease
// that has ended if it replays a put with it.
func (s *session) getRest(ctx context.Context) error {
	if err := s.reachHead(ctx); err != nil {
		return err
	}
	if err := s.reconcile(ctx); err != nil {
		return err
	}
	return s.link.syncUsers(ctx, false)
}

// force skips and compacts all revisions that clients may have seen at the source, and makes the
// cluster a primary.
func (d *driver) force(ctx context.Context, r *record) error {
	next := *r
	position, err := d.pushWhole(ctx, r)
	if err != nil {
		return err
	}
	if r.Last == 0 {
		if d.tenant != nil { // until nodes without a replica pass no more writes on: see refresh
			d.cfg.Runtime.Sleep(ctx, pollPause)
		}
		next.Last = position
		_, err = d.write(ctx, next)
		return err
	}
	s := session{driver: d, link: link{store: d.Store, record: r}, position: position}
	s.batch.through = r.Last + ForcedBump
	if err = s.flush(ctx); err == nil {
		err = s.compact(ctx, s.position)
	}
	if err == nil {
		next.Mode, next.StartedOver = wire.ModePrimary, ""
		_, _, err = d.set(ctx, next)
	}
	return err
}

// fenceReturned fences the source of a forced promotion if it runs again. A cluster at its address
// that was restored from this one has higher revisions, and is left alone.
func (d *driver) fenceReturned(ctx context.Context, r *record) error {
	source, err := d.sourceFor(r)
	if err != nil {
		return err
	}
	head, down := source.Head(ctx, 0)
	if down != nil {
		return nil //nolint:nilerr // that is why the promotion was forced
	}
	if head.Cluster == r.Cluster && head.Revision < r.Last+ForcedBump {
		// A Miruvor has room for one fence, and one that was called off may be half raised.
		_, _ = liftFences(ctx, source, r)
		if err := raiseFence(ctx, source, r.Fence); err != nil {
			return fmt.Errorf("the old source runs again, and may take writes; stop it: %w", err)
		}
		d.cfg.Log.Warn("fenced the old source, which runs again", "its_revision",
			int64(head.Revision), "last_shared_revision", int64(r.Last))
	}
	next := *r
	next.Forced = false
	_, err = d.write(ctx, next)
	return err
}
