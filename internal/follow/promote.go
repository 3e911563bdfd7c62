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

// ForcedBump is how many revisions a forced promotion skips if the time is of no use.
const ForcedBump = kv.ForcedBump

// forcedSkipMin is the least that it skips. Watches notice a forced promotion by that.
const forcedSkipMin kv.Revision = 100_000

// Request asks for a promotion.
type Request struct {
	// DryRun changes nothing. It watches for direct writes to the source for ObserveSeconds.
	DryRun         bool    `json:"dry_run,omitempty"`
	ObserveSeconds float64 `json:"observe_seconds,omitempty"`
	// Force promotes without the source.
	Force bool `json:"force,omitempty"`
	// Cancel calls off a promotion that has not finished.
	Cancel bool `json:"cancel,omitempty"`
	// StartOver promotes nothing. It lets a follower give up its keys for a source that has another
	// history.
	StartOver bool `json:"start_over,omitempty"`
	// Fence fences the old source of a primary again. SourceGone stops looking at it.
	Fence      bool `json:"fence,omitempty"`
	SourceGone bool `json:"source_gone,omitempty"`
}

// Result answers a Request.
type Result struct {
	State  kv.FollowState `json:"state"`
	Source []string       `json:"source"`
	// Revision is the last that the cluster has from the source.
	Revision   kv.Revision `json:"revision"`
	Comparison *Comparison `json:"comparison,omitempty"`
	Writers    *Writers    `json:"writers,omitempty"`
	Clients    *Clients    `json:"clients,omitempty"`
	// Obstacles are those that a dry run finds in the status.
	Obstacles   []string       `json:"obstacles,omitempty"`
	SourceFence kv.SourceFence `json:"source_fence,omitempty"`
	// Tenants counts those with a whole copy. LostTenants names the others.
	Tenants     int      `json:"tenants,omitempty"`
	LostTenants []string `json:"lost_tenants,omitempty"`
	// FencedTenants take no writes after a forced promotion, since they were moving in or out.
	FencedTenants []string `json:"fenced_tenants,omitempty"`
	// PauseMillis is how long the fence held writes.
	PauseMillis int64 `json:"pause_ms,omitempty"`
	// Loss is set if the promotion is forced.
	Loss *Loss `json:"loss,omitempty"`
	// Earlier is set if the request has found a primary, so the rest tells of an earlier promotion.
	Earlier *Earlier `json:"earlier,omitempty"`
}

// Earlier describes a promotion that was finished before a request.
type Earlier struct {
	// At is zero if the release that made it did not record the time.
	At time.Time `json:"at,omitzero"`
	// HasStandby means that a standby has polled this node.
	HasStandby bool `json:"has_standby,omitempty"`
}

// Loss describes what a forced promotion may lose: all that the source wrote after Result.Revision.
type Loss struct {
	// SourceRevision is the last that a node has seen there, and CurrentAt when the cluster last
	// had all of the source. They are zero if no node knows that, as after a restart.
	SourceRevision kv.Revision `json:"source_revision,omitempty"`
	CurrentAt      time.Time   `json:"current_at,omitzero"`
	// Doubts are the obstacles to a promotion without force. More may be lost for each.
	Doubts []string `json:"doubts,omitempty"`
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
	case err != nil:
	case req.StartOver:
		return Result{State: r.state(), Source: r.Source}, s.askToStartOver(ctx, r)
	case r.Mode == wire.ModePrimary:
		r, result.SourceFence, err = s.settleSource(ctx, r, req)
		result.Earlier = s.earlier()
	case req.Cancel:
		r, err = s.cancel(ctx, r)
	case req.Force:
		result.SourceFence, err = s.checkSourceGone(ctx, r)
	case r.state() == kv.Following || req.DryRun:
		if err = s.examine(ctx, r, req, &result); err == nil && !req.DryRun {
			err = s.awaitVerdict(ctx)
		}
	}
	if err == nil && !req.DryRun && !req.Cancel {
		joins := r.state() == kv.Promoting
		r, err = s.awaitPromotion(ctx, r, req.Force)
		if joins && errors.Is(err, errCalledOff) && s.known.Load().CalledOff != s.cancelCommand() {
			return s.Promote(ctx, req) // that was an earlier command's promotion
		}
	}
	if err == nil && r.Mode == wire.ModePrimary {
		err = s.awaitTenants(ctx)
	}
	if err != nil {
		return Result{}, err
	}
	return s.complete(ctx, result, r, req)
}

// complete adds to a result what the record says after the request.
func (s *Store) complete(
	ctx context.Context, result Result, r *record, req Request,
) (_ Result, err error) {
	result.State, result.Source = r.state(), r.Source
	result.Revision, result.PauseMillis = r.Last, r.PauseMillis
	result.Tenants, result.LostTenants = s.countTenants(ctx)
	if r.Last == 0 {
		result.Revision, err = s.await(ctx, 0)
	}
	switch {
	case r.Forced || r.Loss != nil:
		result.Loss = new(*cmp.Or(r.Loss, &Loss{})) // 0.3.0 stored none
	case req.Force && r.forwards():
		result.Loss = s.loss(r)
	case req.DryRun && r.forwards():
		result.Obstacles = s.verdict(r).Obstacles
	}
	if result.Loss != nil {
		result.Loss.RaisedTo = cmp.Or(r.raisedTo(), s.skipFrom(result.Revision))
		result.FencedTenants = s.fencedTenants(ctx)
	}
	if result.SourceFence = cmp.Or(result.SourceFence, r.Left); r.state() == kv.Promoting {
		result.SourceFence = kv.SourceUnknown
	}
	return result, err
}

func (s *Store) earlier() *Earlier {
	standbys := s.standbys.list(s.cfg.Runtime.Now())
	return &Earlier{At: s.known.Load().PromotedAt, HasStandby: len(standbys) > 0}
}

// loss returns what the nodes know of the loss, if the promotion is forced now.
func (s *Store) loss(r *record) *Loss {
	now, o := s.cfg.Runtime.Now(), s.verdict(r)
	loss := &Loss{Doubts: o.Obstacles}
	if o.Loss != nil {
		_, loss.SourceRevision = s.situation(r).revisions()
		loss.CurrentAt = now.Add(-time.Duration(o.Loss.Seconds * float64(time.Second)))
	}
	return loss
}

var errCalledOff = kv.Invalid("the promotion was called off")

func (s *Store) cancelCommand() string { return s.promoteCommand() + " --cancel" }

func (s *Store) checkRequest(r *record, req Request) error {
	switch {
	case r.Tied:
		return errTied
	case req.StartOver && (req.Cancel || req.Force || req.DryRun || req.Fence || req.SourceGone):
		return kv.Invalid("start-over goes with no other option")
	case req.Cancel && (req.Force || req.DryRun):
		return kv.Invalid("cancel goes with neither force nor a dry run")
	case (req.Fence || req.SourceGone) &&
		(req.Fence == req.SourceGone || req.Cancel || req.Force || req.DryRun):
		return kv.Invalid("fence and source-gone go with no other option")
	case (req.Fence || req.SourceGone) && r.Mode != wire.ModePrimary:
		return kv.Invalid("the %s is not promoted: it is %s; if its source is lost, see %s --force",
			s.noun(), r.state(), s.promoteCommand())
	case req.Fence && !r.observes():
		return kv.Invalid("the %s no longer has an old source", s.noun())
	case req.ObserveSeconds < 0 || req.ObserveSeconds > observeMax.Seconds():
		return kv.Invalid("the time to observe must be from 0 to %v", observeMax)
	case r.Mode == wire.ModeCopying || s.isNew(r.Mode, r.Epoch):
		return kv.Invalid("the %s has no whole copy of its source yet; see %s", s.noun(),
			s.statusCommand())
	case r.InDoubt:
		return kv.Invalid("the %s is fenced: %s", s.noun(), s.status(r).Problem)
	case r.state() == kv.Fenced:
		return kv.Invalid("another cluster has taken over from this one; to switch back, %s "+
			"--follow and that cluster's endpoints, then promote it",
			s.either("start this one with", "run miruvor tenant set with"))
	case len(r.Source) == 0:
		return kv.Invalid("the %s follows no other one; it was not %s with --follow", s.noun(),
			s.either("started", "created"))
	case req.Cancel && !r.forwards():
		return kv.Invalid("the %s is promoted already, and may have taken writes", s.noun())
	case s.mayHaveEnded(r) && !req.Cancel && !req.Force:
		return s.endedError()
	case r.Full && r.state() == kv.Following && !req.Cancel && !req.Force && !req.StartOver:
		return errOverQuota
	}
	return nil
}

// mayHaveEnded reports whether a recovery has interrupted a promotion that is not forced. To finish
// it or to call it off could repeat revisions, here or at the source (invariant 10).
func (s *Store) mayHaveEnded(r *record) bool {
	return r.state() == kv.Promoting && !r.Forced && r.PromotingAfter < s.recoveries()
}

func (s *Store) endedError() error {
	return kv.Invalid("the %s was recovered during a promotion, which may have ended on the lost "+
		"nodes; stop the source and run %s --force, or run %s if it took no writes as a primary",
		s.noun(), s.promoteCommand(), s.cancelCommand())
}

// cancel writes a record even if it sees no promotion. That supersedes one that a command has
// proposed before it was killed.
func (s *Store) cancel(ctx context.Context, r *record) (_ *record, err error) {
	for written := false; !written && r.forwards(); {
		_, err = s.write(ctx, r.calledOff(s.cancelCommand()))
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
		err = fmt.Errorf("the promotion is called off, but the source may be fenced until the %s "+
			"reaches it, or you run etcdctl alarm disarm there: %w", s.noun(), err)
	}
	return r, err
}

// checkSourceGone refuses to lose writes without need. It tells if the source denies access: that
// may be another cluster at its address, which must not stop a promotion.
func (s *Store) checkSourceGone(ctx context.Context, r *record) (kv.SourceFence, error) {
	l, err := s.linkFor(ctx, r)
	if err == nil {
		_, err = l.continuity(ctx)
	}
	if err == nil {
		_, err = l.catchUp(ctx, 0)
	}
	if err == nil && s.hasTenants() {
		_, err = l.fetchCatalog(ctx, Poll{})
	}
	if err == nil && slices.Contains(s.verdict(r).Obstacles, otherFence) {
		return "", kv.Invalid("%s; to serve from here instead, stop the source first", otherFence)
	}
	if err == nil {
		return "", kv.Invalid("the source runs, so nothing need be lost: promote without " +
			"--force, or stop the source first")
	}
	if errors.Is(err, ErrDenied) {
		return kv.SourceDenied, ctx.Err()
	}
	return "", ctx.Err()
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
			next.Loss = s.loss(r)
		case slices.Contains(r.Lifted, fence):
			return nil, fmt.Errorf("%w: %s; %s tells if the source may still be fenced",
				errCalledOff, r.CalledOff, s.statusCommand())
		case r.Generation != generation:
			return nil, kv.Invalid("the %s is not promoted: it has started over, since %s; "+
				"ask again when it follows", s.noun(), r.StartedOver)
		case !r.forwards():
			return nil, kv.Invalid("the %s is not promoted: it is %s", s.noun(), r.state())
		default:
			fence = cmp.Or(r.Fence, fence)
			next.Fence, next.Deadline = fence, s.cfg.Runtime.Now().Add(promotionMax)
			next.PromotingAfter = s.recoveries()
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
		next := s.promoted(r, kv.SourceFenced)
		next.Last, next.PauseMillis = s.position, s.since(fencedAt).Milliseconds()
		_, _, err = s.set(ctx, next)
	}
	return err
}

// promoted returns the record that ends the promotion of r.
func (s *Store) promoted(r *record, source kv.SourceFence) record {
	next := *r
	next.Mode, next.StartedOver, next.Left = wire.ModePrimary, "", source
	next.Stays, next.IDs = s.situation(r).settings(), s.ownIDs(r)
	next.PromotedAt, next.Differs, next.StartOver = s.cfg.Runtime.Now(), false, false
	next.LacksTenant = false
	return next
}

// drainSource returns once the source is fenced for r, and this cluster has all of it.
func (s *session) drainSource(ctx context.Context, r *record) (fencedAt time.Time, err error) {
	if err = s.loadLeases(ctx); err == nil {
		err = s.reconcile(ctx) // so that little is left for the pause
	}
	if err != nil {
		return fencedAt, err
	}
	stands, err := liftFences(ctx, s.link, r)
	if err != nil {
		return fencedAt, err
	}
	if now, err := s.read(ctx); err != nil || now.Fence != r.Fence { // it was called off meanwhile
		return fencedAt, cmp.Or(err, errSuperseded)
	}
	if err := s.checkMayRaise(r.Fence); err != nil && !stands {
		return fencedAt, err
	}
	fencedAt = s.cfg.Runtime.Now()
	if err := raiseFence(ctx, s.link, r.Fence); err != nil {
		return fencedAt, err
	}
	s.raised = r.Fence
	if err := s.getRest(ctx); err != nil {
		return fencedAt, err
	}
	if stands, err = liftFences(ctx, s.link, r); err == nil && !stands {
		err = errDisarmed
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
	if err := s.link.syncUsers(ctx, false); err != nil {
		return err
	}
	return s.drainTenants(ctx, s.link.record.Fence)
}

// skipFrom returns where a promotion that is forced now goes on. It is the revision of the time, as
// after a restore, since the source may have been restored meanwhile. Without a time, each recovery
// adds a bump, since its lost nodes may have been promoted from the same revision.
func (s *Store) skipFrom(last kv.Revision) kv.Revision {
	if floor := s.revisionOfTime(); last < floor {
		return max(floor, last+forcedSkipMin)
	}
	return last + ForcedBump*kv.Revision(1+s.recoveries())
}

// raisedTo returns 0 until a forced promotion has recorded where it goes on.
func (r *record) raisedTo() kv.Revision {
	if r.Last == 0 {
		return 0
	}
	return cmp.Or(r.RaisedTo, r.Last+ForcedBump)
}

// force skips and compacts all revisions that clients may have seen at the source, and makes the
// cluster a primary.
func (d *driver) force(ctx context.Context, r *record) error {
	next := *r
	position, err := d.pushWhole(ctx, r)
	if err != nil {
		return err
	}
	if r.Last == 0 || r.PromotingAfter < d.recoveries() {
		if d.tenant != nil { // until nodes without a replica pass no more writes on: see refresh
			d.cfg.Runtime.Sleep(ctx, pollPause)
		}
		next.Last, next.PromotingAfter = cmp.Or(r.Last, position), d.recoveries()
		next.RaisedTo = d.skipFrom(max(position, r.raisedTo()))
		_, err = d.write(ctx, next)
		return err
	}
	s := session{driver: d, link: link{store: d.Store, record: r}, position: position}
	s.batch.through = r.raisedTo()
	if err = s.flush(ctx); err == nil {
		err = s.compact(ctx, s.position)
	}
	next = d.promoted(r, kv.SourceUnknown)
	if r.Moves {
		next = d.fencedForMove(r)
	}
	if d.tenant == nil {
		child := d.ownHistory(r).Child(r.Last, cmp.Or(r.Loss, &Loss{}).CurrentAt)
		child.ID = kv.HistoryID(d.cfg.Runtime.Random())
		d.setHistory(&next, child)
	}
	if err == nil {
		_, _, err = d.set(ctx, next)
	}
	return err
}
