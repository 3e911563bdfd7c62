package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// setting is what a node has made of Config.Endpoints.
type setting struct {
	// ignored means that they are left over, and the cluster serves by itself.
	ignored atomic.Bool
	// obeyedAt is the first epoch that the node has seen without writes of its own, or 0.
	obeyedAt atomic.Uint64
	// since is when the node began to apply them. Only begin uses it.
	since time.Time
}

// note takes note of a record, before that is published.
func (s *setting) note(r *record) {
	if !r.Mode.TakesWrites() {
		s.obeyedAt.CompareAndSwap(0, r.Epoch)
	}
}

// isApplied reports whether the node is past its start.
func (s *setting) isApplied() bool { return s.ignored.Load() || s.obeyedAt.Load() > 0 }

// isNew reports whether the cluster has yet to raise its revisions, or may have to follow and has
// not begun at an epoch. It serves no client then.
func (s *Store) isNew(mode wire.Mode, epoch uint64) bool {
	if s.isRaising() {
		return true
	}
	if c := s.cfg.Cluster; c != nil && len(c.cfg.Endpoints) > 0 {
		return s.awaitsCluster(mode)
	}
	if len(s.cfg.Endpoints) == 0 || s.setting.ignored.Load() {
		return false
	}
	at := s.setting.obeyedAt.Load()
	return at == 0 || epoch < at
}

// begin applies Config.Endpoints whenever the cluster is a primary, until ctx ends. An empty one
// follows them. For any other, see meeting.decide. It returns kv.ErrInvalid for decideRefuse.
func (s *Store) begin(ctx context.Context) error {
	s.setting.since = s.cfg.Runtime.Now()
	for len(s.cfg.Endpoints) > 0 {
		err := s.applySetting(ctx)
		if errors.Is(err, kv.ErrInvalid) && !s.setting.isApplied() {
			// Another node may have been first, and copied keys already.
			if r, unknown := s.read(ctx); unknown == nil && r.Mode == wire.ModePrimary {
				return fmt.Errorf("--follow: %w", err)
			}
		}
		pause, reported := stepPause, errUnanswered
		if s.setting.isApplied() {
			pause, reported = 2*pollPause, errTwoPrimaries
		}
		if err == nil {
			pause = checkPause
		} else if !errors.Is(err, reported) {
			err = nil
		}
		if s.report(taskBegin, err); !s.cfg.Runtime.Sleep(ctx, pause) {
			break
		}
	}
	return nil
}

var errUnanswered = errors.New("this cluster has keys, and serves no client until --follow " +
	"tells whether another has taken over; if none has, start it without --follow")

// settingDoubt returns the text of errTwoPrimaries while begin reports that, or else "".
func (s *Store) settingDoubt() (text string) {
	if s.setting.isApplied() && s.known.Load().asks() {
		s.progress.update(func() { text = s.progress.problems[taskBegin] })
	}
	return text
}

// asks reports whether a node that is past its start asks Config.Endpoints. r may be nil.
func (r *record) asks() bool {
	return r != nil && (r.InDoubt || r.Mode.TakesWrites() && r.Left != kv.SourceGone)
}

func (s *Store) applySetting(ctx context.Context) error {
	r, err := s.read(ctx)
	switch {
	case err != nil:
		return err
	case s.setting.isApplied() && !r.asks():
		return nil
	case r.Mode == wire.ModeDraining:
		s.cfg.Runtime.Sleep(ctx, pollPause) // whoever has begun the fence may finish it
		return s.fenceSelf(ctx, r, r.Fence)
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

// askEndpoints applies the setting to a primary that has data, or has fenced itself in doubt.
func (s *Store) askEndpoints(ctx context.Context, r *record) error {
	isAsked := !s.setting.isApplied() && !r.letsStay(s.cfg.Endpoints)
	m := s.meet(ctx, r, Address{Endpoints: s.cfg.Endpoints}, isAsked)
	switch m.decide() {
	case decideFollow:
		r, err := s.noteLateWrites(ctx, m)
		if err != nil {
			return err
		}
		return s.stepDown(ctx, r, m.other.Fence)
	case decideFence:
		return s.fenceInDoubt(ctx, m)
	case decideWait:
		return fmt.Errorf("%w: %s", errUnanswered, m.failure.Error())
	case decideRefuse:
		return s.errNotNew()
	case decideReport:
		return cmp.Or(s.ignoreSetting(ctx, m, m.other.Cluster), m.twoPrimaries())
	case decideServe:
	}
	if m.failure == nil {
		return s.ignoreSetting(ctx, m, 0)
	}
	problem := errUnanswered
	if errors.Is(m.failure, ErrDenied) && !r.observes() && !r.InDoubt {
		problem = fmt.Errorf("%w. The cluster at --follow refuses to tell: %s", errTwoPrimaries,
			m.failure.Error())
	}
	return cmp.Or(s.ignoreSetting(ctx, m, r.Rival), problem)
}

// ignoreSetting lets the node serve, and records what its next start has to know.
func (s *Store) ignoreSetting(ctx context.Context, m *meeting, rival kv.ClusterID) error {
	r, next := m.record, *m.record
	if next.IDs, next.Rival = m.own.IDs, rival; m.isAsked {
		next.Stays = union(r.Stays, s.cfg.Endpoints)
	}
	if m.isAsked || len(next.IDs) > len(r.IDs) || rival != r.Rival {
		if _, err := s.write(ctx, next); err != nil {
			return err
		}
	}
	if !m.serves {
		s.setting.ignored.Store(true)
		s.cfg.Log.Info("--follow is ignored, since this cluster is a primary")
	}
	return nil
}

// letsStay reports whether endpoints were in the settings when the cluster became a primary.
// Releases before 0.4.0 did not record all of them.
func (r *record) letsStay(endpoints []string) bool {
	return (len(r.Source) > 0 || r.LiftedUnknown) && len(r.Stays) == 0 ||
		overlap(endpoints, r.Stays)
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(e string) bool { return slices.Contains(b, e) })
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
