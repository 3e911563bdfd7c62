package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// meet asks a cluster how it is related to this one.
func (s *Store) meet(ctx context.Context, r *record, to Address, isAsked bool) *meeting {
	m := &meeting{
		record: r, own: s.lineage(r), isAsked: isAsked, serves: s.setting.isApplied(),
		isJustRestored: isAsked && s.cfg.IsJustRestored != nil && s.cfg.IsJustRestored(ctx),
	}
	m.failure = s.askOther(ctx, m, to)
	return m
}

func (s *Store) askOther(ctx context.Context, m *meeting, to Address) error {
	source, err := s.cfg.Dial(to)
	if err != nil {
		return err
	}
	defer source.Close()
	// A cluster that follows this one, or starts too, answers nothing else until this node serves.
	m.other, err = askLineage(ctx, source.Peek)
	if err != nil || m.other.isFollower() || m.isSucceeded() {
		return err
	}
	if m.other.State == m.own.State && m.other.Cluster == m.own.Cluster &&
		m.other.Fence == m.own.Fence {
		return kv.Invalid("the address leads to this %s itself", s.noun())
	}
	checked, err := askLineage(ctx, source.Range)
	if err != nil {
		return err
	}
	m.other, m.isFenced = checked, checked.State == kv.Fenced
	if !m.isAsked {
		return nil
	}
	alarms, err := source.Alarms(ctx)
	m.isFenced = slices.ContainsFunc(alarms, kv.Alarm.IsFence)
	return err
}

// fenceInDoubt stops the writes of a primary, and returns the problem for its status.
func (s *Store) fenceInDoubt(ctx context.Context, m *meeting) error {
	next := m.record.draining(newFence(m.own.Cluster, s.cfg.Runtime.Random()))
	next.InDoubt, next.Rival = true, m.other.Cluster
	r, err := s.write(ctx, next)
	if err != nil {
		return err
	}
	m.own = s.lineage(r)
	return cmp.Or(s.fenceSelf(ctx, r, r.Fence), m.twoPrimaries())
}

// stepDown raises a successor's fence here. A session then saves the keys, and follows.
func (s *Store) stepDown(ctx context.Context, r *record, f fenceID) error {
	s.cfg.Log.Warn("another cluster has taken over, so this one becomes its standby",
		event.Promotion)
	next := *r
	next.Fence, next.InDoubt = f, false // it may have a fence of its own
	return s.fenceSelf(ctx, &next, f)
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
	switch m := s.meet(ctx, r, to, true); {
	case m.failure != nil:
		return kv.Invalid("can't follow: %v", m.failure)
	case m.isSucceeded():
		return s.stepDown(ctx, r, m.other.Fence)
	}
	return nil
}

// hasRaised reports whether a cluster says that it was promoted with a fence. A recovery may have
// changed its ID since.
func hasRaised(ctx context.Context, source Source, f fenceID) bool {
	theirs, _ := askLineage(ctx, source.Range)
	return theirs.State == kv.Primary && theirs.Fence == f
}

var errUnconfirmed = kv.Invalid("the cluster at --follow was promoted by force while this one " +
	"served, so this one keeps its keys. To make it the standby, run miruvor promote --fence " +
	"there, which saves them to a file, or move its data directories aside. If that was a drill, " +
	"stop that cluster. " + adviceToDisarm)

// checkSuccessor returns an error if a fenced cluster would give up its keys for a cluster that has
// never taken over, or only by a setting that was left in. One that served after a forced promotion
// is not lost, and may have all clients.
func (s *Store) checkSuccessor(ctx context.Context, successor Source, r *record) error {
	switch theirs, err := askLineage(ctx, successor.Range); {
	case err != nil:
		return err
	case theirs.Fence == 0 && theirs.History.Differs(s.ownHistory(r)):
		return errSuccessorReplaced
	case theirs.Forced && !theirs.Confirmed && overlap(r.ServedWith, s.cfg.Endpoints):
		return errUnconfirmed
	}
	return nil
}

var errSuccessorReplaced = kv.Invalid("the cluster of --follow has come up empty, or was " +
	"restored, since it took over. This cluster keeps its keys. To serve them, stop the other " +
	"one and run miruvor alarm disarm. To give them up, move the data directories aside")

// noteLateWrites returns the record with ServedWith set, if the cluster took writes between a
// forced promotion and this start. That compares two clusters' clocks; if they mislead, the keys
// are still saved.
func (s *Store) noteLateWrites(ctx context.Context, m *meeting) (*record, error) {
	next, promoted := *m.record, m.other.PromotedAt
	if m.isAsked || m.serves || !m.other.Forced || promoted.IsZero() {
		return &next, nil
	}
	hasWritten := func(t *Store) (bool, error) {
		line, err := timeline.Recorded(ctx, t.Node, 0)
		return slices.ContainsFunc(line, func(w timeline.Sample) bool {
			return w.From > promoted.UnixMilli() && w.To < s.setting.since.UnixMilli()
		}), err
	}
	own, err := hasWritten(s)
	tenants, unread := s.eachTenant(ctx, isInCatalog, hasWritten)
	if own || len(tenants) > 0 {
		next.ServedWith = s.cfg.Endpoints
		return &next, nil
	}
	return &next, cmp.Or(err, unread)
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
	if err := d.checkSuccessor(ctx, source, r); err != nil {
		return err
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
