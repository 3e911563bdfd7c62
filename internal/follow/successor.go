package follow

import (
	"context"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// counterpart is the cluster that a primary is told to follow.
type counterpart struct {
	lineage
	isFenced bool
	// descends means that it was promoted from this cluster.
	descends bool
}

// meet asks a cluster how it is related to this one.
func (s *Store) meet(ctx context.Context, r *record, to Address) (c counterpart, _ error) {
	source, err := s.cfg.Dial(to)
	if err != nil {
		return c, err
	}
	defer source.Close()
	// A follower of this cluster answers nothing else until this node serves.
	if c.lineage, err = askLineage(ctx, source.Peek); err != nil || c.isFollower() {
		return c, err
	}
	if c.lineage, err = askLineage(ctx, source.Range); err != nil {
		return c, err
	}
	if r.Fence != 0 && c.Fence == r.Fence && c.State == kv.Primary {
		return c, kv.Invalid("the address leads to this %s itself", s.noun())
	}
	alarms, err := source.Alarms(ctx)
	c.isFenced = slices.ContainsFunc(alarms, func(a kv.Alarm) bool { return fenceOf(a) != 0 })
	c.descends = slices.Contains(s.ownIDs(r), c.Source)
	if err == nil && !c.descends && c.RaisedTo > 0 {
		c.descends, err = s.sharesVersion(ctx, source)
		c.descends = c.descends || s.sharesTenant(ctx, source)
	}
	return c, err
}

// sharesVersion reports whether one of the first keys is the same on both sides, with its value
// and revisions. That shows a common history after a recovery or a restore has changed the ID.
func (s *Store) sharesVersion(ctx context.Context, source Source) (bool, error) {
	own, err := s.Node.Range(ctx, kv.RangeRequest{Limit: batchWrites, BytesMax: pageBytes})
	if err != nil || len(own.KVs) == 0 {
		return false, err
	}
	keys := kv.Range{Start: own.KVs[0].Key, End: kv.PointRange(own.KVs[len(own.KVs)-1].Key).End}
	theirs, err := source.Range(ctx, kv.RangeRequest{Range: keys, Limit: batchWrites})
	return slices.ContainsFunc(own.KVs, func(a kv.KeyValue) bool {
		return slices.ContainsFunc(theirs.KVs, func(b kv.KeyValue) bool { return same(a, b) })
	}), err
}

// sharesTenant is sharesVersion for the tenants. Those that the source lacks show nothing.
func (s *Store) sharesTenant(ctx context.Context, source Source) bool {
	shared, _ := s.eachTenant(ctx, isInCatalog, func(t *Store) (bool, error) {
		theirs, err := t.counterpartIn(source)
		if err != nil {
			return false, err
		}
		return t.sharesVersion(ctx, theirs)
	})
	return len(shared) > 0
}

// succeeds reports whether c has taken over from a primary, which may have been restored.
// If its fence was disarmed here, the operator has gone back, and has to ask anew.
func (c counterpart) succeeds(r *record, restoredAt kv.Revision, asked bool) bool {
	switch {
	case c.State != kv.Primary || !c.descends:
		return false
	case slices.Contains(r.Lifted, c.Fence):
		return asked
	}
	return c.lead(r, restoredAt) > 0 // else it may have taken over from c since
}

// lead returns by how many revisions c has become a primary later than this cluster.
func (c counterpart) lead(r *record, restoredAt kv.Revision) kv.Revision {
	return max(c.Last, c.RaisedTo) - max(r.Last, r.Began, restoredAt)
}

// maySucceed reports whether c seems to have taken over, although succeeds has no proof. A backup
// has no record.IDs, and revisions do not order two promotions without a write between them.
func (c counterpart) maySucceed(r *record, restoredAt kv.Revision) bool {
	if c.State != kv.Primary || slices.Contains(r.Lifted, c.Fence) || c.lead(r, restoredAt) < 0 {
		return false
	}
	return c.descends && r.Left == kv.SourceFollows || restoredAt > 0 && max(r.Last, r.Began) == 0
}

// fenceInDoubt stops the writes of a primary. It keeps its keys until the operator decides.
func (s *Store) fenceInDoubt(ctx context.Context, r *record, f fenceID) error {
	s.cfg.Log.Error("this cluster fences itself", "cause", clusterInDoubt)
	next := r.draining(f)
	next.InDoubt = true
	r, err := s.write(ctx, next)
	if err != nil {
		return err
	}
	return s.fenceSelf(ctx, r, f)
}

const clusterInDoubt = "the cluster at --follow was promoted, and seems to have taken over. To " +
	"follow it, move the data directories of all nodes here aside, and start them again. To " +
	"take writes here instead, run miruvor alarm disarm"

// stepDown raises a successor's fence here. A session then saves the keys, and follows.
func (s *Store) stepDown(ctx context.Context, r *record, f fenceID) error {
	s.cfg.Log.Warn("another cluster has taken over, so this one becomes its standby")
	return s.fenceSelf(ctx, r, f)
}

// yieldTo lets a primary step down if an address leads to its successor.
func (s *Store) yieldTo(ctx context.Context, to Address) error {
	r, err := s.read(ctx)
	switch {
	case err != nil || !r.Mode.TakesWrites():
		return err
	case r.Mode == wire.ModeDraining:
		return s.fenceSelf(ctx, r, r.Fence)
	}
	switch other, err := s.meet(ctx, r, to); {
	case err != nil:
		return kv.Invalid("can't follow: %v", err)
	case other.succeeds(r, 0, true):
		return s.stepDown(ctx, r, other.Fence)
	}
	return nil
}

// hasRaised reports whether a cluster says that it was promoted with a fence. A recovery may have
// changed its ID since.
func hasRaised(ctx context.Context, source Source, f fenceID) bool {
	theirs, _ := askLineage(ctx, source.Range)
	return theirs.State == kv.Primary && theirs.Fence == f
}

// followSuccessor is the step of a fenced cluster that has a source.
func (d *driver) followSuccessor(ctx context.Context, r *record) error {
	if !d.layout().HasSplit {
		return d.runSession(ctx, r)
	}
	if r.StartedOver != "" {
		return fmt.Errorf("%s. Move the data directories of all nodes aside, and start them again",
			r.StartedOver)
	}
	source, err := d.sourceFor(r)
	if err != nil {
		return err
	}
	if !hasRaised(ctx, source, r.Fence) {
		return errNotSuccessor
	}
	for _, shard := range d.tenantsWith(isNoJob) {
		if err := d.saveTenant(ctx, shard.ID); err != nil {
			return err
		}
	}
	name, err := d.cfg.Save(ctx, KeepAlways)
	if err != nil {
		return fmt.Errorf("save the keys: %w", err)
	}
	next := *r
	next.StartedOver = "a cluster that has split follows only if empty; its keys are in " + name
	_, err = d.write(ctx, next)
	return err
}
