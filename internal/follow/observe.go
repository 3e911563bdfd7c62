package follow

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// observes reports whether r is a primary's that still looks at its old source.
func (r *record) observes() bool {
	return r.Mode == wire.ModePrimary &&
		(r.Forced || r.Left == kv.SourceFenced || r.Left == kv.SourceWritable)
}

// observe records what has become of the old source. It fences that only once, after a forced
// promotion. A fence that is gone later was disarmed, perhaps to go back.
func (d *driver) observe(ctx context.Context, r *record) error {
	source, err := d.sourceFor(r)
	if err != nil {
		return err
	}
	found, head, unseen := d.lookAt(ctx, source, r)
	if found == kv.SourceWritable && r.Forced && r.mayLeadTo(head.Revision) {
		if err = d.fenceOld(ctx, source, r); err == nil {
			found = kv.SourceFenced
			d.cfg.Log.Warn("fenced the old source, which runs again", "its_revision",
				int64(head.Revision), "last_shared_revision", int64(r.Last), event.Promotion)
		}
	}
	renewed := 0
	if found == kv.SourceFenced {
		renewed = d.renewedBehindFence(ctx, source)
	}
	p := &d.progress
	p.update(func() {
		p.seesSource, p.denied, p.renewed = unseen == nil, errors.Is(unseen, ErrDenied), renewed
	})
	if unseen != nil || found == r.Left {
		return err
	}
	if found == kv.SourceWritable {
		d.cfg.Log.Error("the old source takes writes", "its_revision", int64(head.Revision),
			event.Promotion)
	}
	next := r.left(found)
	next.Forced = err != nil
	_, unrecorded := d.write(ctx, next)
	return errors.Join(err, unrecorded)
}

// mayLeadTo reports whether the old source can have reached a revision by its own writes. Otherwise
// it was restored, perhaps with a bump like ForcedBump, or is a new cluster with the same ID.
func (r *record) mayLeadTo(rev kv.Revision) bool {
	return r.Last <= rev && rev < r.Last+ForcedBump/2
}

// left returns r with what is now known of the old source.
func (r *record) left(as kv.SourceFence) record {
	next := *r
	next.Left, next.Forced = as, false
	return next
}

// unseenSource returns what is known of an old source that is silent, or denies access.
func (r *record) unseenSource(denied bool) kv.SourceFence {
	switch {
	case r.Left == kv.SourceFenced:
		return kv.SourceWasFenced
	case denied:
		return kv.SourceDenied
	}
	return kv.SourceUnknown
}

// lookAt returns an error unless the old source answers at its address.
func (s *Store) lookAt(
	ctx context.Context, source Source, r *record,
) (_ kv.SourceFence, head Head, _ error) {
	alarms, err := source.Alarms(ctx)
	if err != nil { // it may follow under another ID, as after a recovery
		if theirs, _ := askLineage(ctx, source.Peek); theirs.follows(s.Standing().Cluster) {
			return kv.SourceFollows, head, nil
		}
		return "", head, err
	}
	if slices.ContainsFunc(alarms, r.isFirmFence) {
		switch obeys, err := obeysFence(ctx, source); {
		case err != nil:
			return "", head, err
		case obeys:
			return kv.SourceFenced, head, nil
		}
	}
	// It drops the fence when it begins to follow, so this is asked second.
	theirs, err := askLineage(ctx, source.Range)
	switch {
	case err != nil:
		return "", head, err
	case theirs.follows(s.Standing().Cluster):
		return kv.SourceFollows, head, nil
	}
	switch head, err = source.Head(ctx, 0); {
	case err != nil:
		return "", head, err
	case head.Cluster != r.Cluster, theirs.State == kv.Primary && theirs.Fence == r.Fence:
		return "", head, kv.Invalid("the old source's address leads to cluster %v", head.Cluster)
	}
	return kv.SourceWritable, head, nil
}

// isFirmFence reports whether an alarm is a fence, of any follower, and not one of this cluster's
// that may be half raised.
func (r *record) isFirmFence(a kv.Alarm) bool {
	f := fenceOf(a)
	return f != 0 && (!r.Forced || f != r.Fence && !slices.Contains(r.Lifted, f))
}

// fenceOld fences the old source of a primary, unless r is outdated.
func (s *Store) fenceOld(ctx context.Context, source Source, r *record) error {
	// A Miruvor has room for one fence, and one that was called off may be half raised.
	_, _ = liftFences(ctx, source, r)
	switch now, err := s.read(ctx); {
	case err != nil:
		return err
	case !now.observes() || now.Fence != r.Fence:
		return errSuperseded
	}
	if err := renewFence(ctx, source, r.Fence); err != nil {
		return fmt.Errorf("the old source runs, and may take writes; stop it: %w", err)
	}
	return nil
}

// settleSource answers a request to a cluster that is promoted already. It returns the next record,
// and what the old source does now.
func (s *Store) settleSource(
	ctx context.Context, r *record, req Request,
) (_ *record, found kv.SourceFence, err error) {
	if req.Fence {
		r, err = s.confirm(ctx, r)
	}
	if err != nil || !r.observes() {
		return r, r.Left, err
	}
	source, err := s.sourceFor(r)
	if err == nil && !req.SourceGone {
		found, _, err = s.lookAt(ctx, source, r)
	}
	switch {
	case req.SourceGone:
		found, err = kv.SourceGone, nil
	case !req.Fence && err != nil:
		return r, r.unseenSource(errors.Is(err, ErrDenied)), nil
	case !req.Fence:
		return r, found, nil
	case found == kv.SourceWritable:
		found, err = kv.SourceFenced, s.fenceOld(ctx, source, r)
	}
	for fence := r.Fence; err == nil && r.observes() && r.Fence == fence && r.Left != found; {
		if _, err = s.write(ctx, r.left(found)); errors.Is(err, errSuperseded) { // by the leader
			err = nil
		}
		r = s.known.Load()
	}
	return r, found, err
}

// confirm records that a forced promotion was no drill: see checkConfirmed.
func (s *Store) confirm(ctx context.Context, r *record) (*record, error) {
	for ; r.Mode == wire.ModePrimary && s.lineage(r).Forced && !r.Confirmed; r = s.known.Load() {
		next := *r
		next.Confirmed = true
		if _, err := s.write(ctx, next); err != nil && !errors.Is(err, errSuperseded) {
			return r, err
		}
	}
	return r, nil
}
