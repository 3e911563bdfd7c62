package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// setting is what a node has made of Config.Endpoints.
type setting struct {
	// ignored means that they are left over, and the cluster serves by itself.
	ignored atomic.Bool
	// obeyedAt is the first epoch that the node has seen without writes of its own, or 0.
	obeyedAt atomic.Uint64
}

// note takes note of a record, before that is published.
func (s *setting) note(r *record) {
	if !r.Mode.TakesWrites() {
		s.obeyedAt.CompareAndSwap(0, r.Epoch)
	}
}

// isNew reports whether the cluster may have to follow, and has not begun at an epoch. It serves no
// client then.
func (s *Store) isNew(mode wire.Mode, epoch uint64) bool {
	if c := s.cfg.Cluster; c != nil && len(c.cfg.Endpoints) > 0 {
		return s.awaitsCluster(mode)
	}
	if len(s.cfg.Endpoints) == 0 || s.setting.ignored.Load() {
		return false
	}
	at := s.setting.obeyedAt.Load()
	return at == 0 || epoch < at
}

// begin finds out what Config.Endpoints ask of a primary:
//
//	it is empty                                    it follows
//	they lead to its successor                     it fences itself, and follows
//	they lead to what may be its successor         it fences itself
//	they lead to a follower, or a fenced cluster   it serves
//	they are from before its promotion             it serves, and reports a primary or a refusal
//	they refuse it                                 it waits
//	they do not answer                             it waits, unless it has just been restored
//	they lead to another primary                   kv.ErrInvalid
//
// It goes on asking until they answer, while it has something to report, and while they lead to a
// follower that would not fence it.
func (s *Store) begin(ctx context.Context) error {
	for len(s.cfg.Endpoints) > 0 {
		err := s.applySetting(ctx)
		if errors.Is(err, kv.ErrInvalid) {
			// Another node may have been first, and copied keys already.
			if r, unknown := s.read(ctx); unknown == nil && r.Mode == wire.ModePrimary {
				return fmt.Errorf("--follow: %w", err)
			}
		}
		pause, problem, reported := stepPause, err, errUnanswered
		if s.setting.ignored.Load() {
			pause, reported = 2*pollPause, errTwoPrimaries
		}
		if !errors.Is(problem, reported) {
			problem = nil
		}
		if s.report(taskBegin, problem); err == nil || !s.cfg.Runtime.Sleep(ctx, pause) {
			break
		}
	}
	return nil
}

var errUnanswered = errors.New("this cluster has keys, and serves no client until --follow " +
	"tells whether another has taken over; if none has, start it without --follow")

var errTwoPrimaries = errors.New("this cluster takes writes, and the one at --follow may too. If " +
	"that has taken over, back this one up and stop it; otherwise remove --follow")

// settingDoubt returns the text of errTwoPrimaries while begin reports that, or else "".
func (s *Store) settingDoubt() (text string) {
	if s.setting.ignored.Load() {
		s.progress.update(func() { text = s.progress.problems[taskBegin] })
	}
	return text
}

func (s *Store) applySetting(ctx context.Context) error {
	r, err := s.read(ctx)
	switch {
	case err != nil:
		return err
	case s.setting.obeyedAt.Load() > 0:
		return nil
	case r.Mode == wire.ModeDraining:
		return s.fenceSelf(ctx, r, r.Fence)
	case s.setting.ignored.Load() && (r.Left == kv.SourceGone || len(r.Stays) == 0):
		return nil
	case r.Epoch > 0 || s.layout().HasTenants || s.layout().RestoredAt > 0:
		return s.askEndpoints(ctx, r)
	}
	switch err := s.checkNew(ctx); {
	case errors.Is(err, kv.ErrInvalid):
		return s.askEndpoints(ctx, r)
	case err != nil:
		return err
	}
	_, err = s.write(ctx, record{Mode: wire.ModeCopying, Source: s.cfg.Endpoints})
	return err
}

// askEndpoints applies the setting to a primary that has data.
func (s *Store) askEndpoints(ctx context.Context, r *record) error {
	stays := r.letsStay(s.cfg.Endpoints)
	other, failure := s.meet(ctx, r, Address{Endpoints: s.cfg.Endpoints})
	refuses := errors.Is(failure, ErrDenied)
	next := *r
	switch {
	case failure == nil && other.succeeds(r, s.layout().RestoredAt, !stays):
		return s.stepDown(ctx, r, other.Fence)
	case failure == nil && stays && other.maySucceed(r, s.layout().RestoredAt):
		return s.fenceInDoubt(ctx, r, other.Fence)
	case stays:
	case other.isFollower(), other.isFenced,
		failure != nil && !refuses && s.layout().IsJustRestored:
		next.Stays = union(r.Stays, s.cfg.Endpoints)
	case failure != nil:
		return fmt.Errorf("%w: %s", errUnanswered, failure.Error())
	default:
		return s.errNotNew()
	}
	if next.IDs = s.ownIDs(r); !stays || len(next.IDs) > len(r.IDs) {
		if _, err := s.write(ctx, next); err != nil {
			return err
		}
	}
	if !s.setting.ignored.Swap(true) {
		s.cfg.Log.Info("--follow is ignored, since this cluster is a primary")
	}
	switch {
	case refuses:
		return fmt.Errorf("%w. It refuses to tell: %s", errTwoPrimaries, failure.Error())
	case failure != nil, other.isFollower() && !other.follows(s.Standing().Cluster):
		return errUnanswered
	case other.State == kv.Primary && !other.isFenced && r.Left != kv.SourceWritable:
		return fmt.Errorf("%w. It says that it is a primary", errTwoPrimaries)
	}
	return nil
}

// letsStay reports whether endpoints were in the settings when the cluster became a primary.
// Releases before 0.4.0 did not record all of them.
func (r *record) letsStay(endpoints []string) bool {
	return len(r.Source) > 0 && len(r.Stays) == 0 ||
		slices.ContainsFunc(endpoints, func(e string) bool { return slices.Contains(r.Stays, e) })
}

// settings returns the endpoints that any node has in its settings.
func (s situation) settings() (all []string) {
	for i := range s.nodes {
		all = append(all, s.nodes[i].Endpoints...)
	}
	return union(all, s.record.Source)
}

// ownIDs returns record.IDs with the present one.
func (s *Store) ownIDs(r *record) []kv.ClusterID {
	return union(r.IDs, []kv.ClusterID{s.Standing().Cluster})
}

func union[T cmp.Ordered](a, b []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func (s *Store) layout() Layout {
	if s.cfg.Layout == nil {
		return Layout{}
	}
	return s.cfg.Layout()
}

func (s *Store) checkNew(ctx context.Context) error {
	resp, err := s.Node.Range(ctx, kv.RangeRequest{CountOnly: true})
	if err == nil && resp.Revision > kv.FirstRevision {
		return s.errNotNew()
	}
	return err
}

func (s *Store) errNotNew() error {
	return kv.Invalid("this %s has data, and only a new one can follow a source that is not "+
		"known to have taken over from it; %s", s.noun(), s.either("to follow, first keep a "+
		"backup: move its data directories aside, since they may have writes that the source "+
		"lacks. Without --follow it serves as a primary", "back it up, and delete it first"))
}
