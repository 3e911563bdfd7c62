package follow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// retryPause follows a failed request, unless the record changes earlier. It grows with the
	// age of a held request, except in a promotion.
	retryPause = 100 * time.Millisecond
	// holdStep is how often a held request looks for a new record.
	holdStep = 5 * time.Millisecond
)

// errCopying is not held: the caller's rights were checked before the source's users arrived.
func (s *Store) errCopying() error {
	if s.isRaising() {
		return kv.Because(kv.ErrNotReady, "the %s is raising its revisions after a restore "+
			"or a recovery; see miruvor status", s.noun())
	}
	if own, _ := s.Facts(); own.Problems[taskBegin] != "" {
		return kv.Because(kv.ErrNotReady, "%v", errUnanswered)
	}
	return kv.Because(kv.ErrNotReady, "the %s is copying its source; see %s", s.noun(),
		s.statusCommand())
}

// route runs a client's request on the side that is in charge: by local in a primary or a fenced
// cluster, by remote in a follower. While neither side is, the request is held (invariant 5).
func route[T any](
	ctx context.Context, s *Store, local func(*record) (T, error), remote func(link) (T, error),
) (result T, err error) {
	if kv.RouteOf(ctx) != 0 { // the guard tries again, and chooses the tenant anew
		return tryRoute(ctx, s, local, remote)
	}
	err = kv.Route(func() (err error) {
		result, err = tryRoute(ctx, s, local, remote)
		return err
	})
	return result, err
}

// tryRoute is one try of route. It returns a kv.Detour if neither side is in charge.
func tryRoute[T any](
	ctx context.Context, s *Store, local func(*record) (T, error), remote func(link) (T, error),
) (result T, _ error) {
	r, err := s.refresh(ctx)
	if err == nil && s.tenant != nil && r.Mode == wire.ModeCopying {
		r, err = s.read(ctx) // other nodes may serve already
	}
	if err != nil {
		return result, err
	}
	if r.Mode == wire.ModeCopying || s.isNew(r.Mode, r.Epoch) {
		return result, s.errCopying()
	}
	if r.Mode != wire.ModeFollowing {
		if result, err = local(r); !errors.Is(err, kv.ErrFenced) {
			return result, err
		}
	}
	began := s.cfg.Runtime.Now() // a primary reads no clock unless it holds the request
	if r.Mode == wire.ModeFollowing {
		result, err = forward(ctx, s, r, remote)
		if !errors.Is(err, kv.ErrFenced) && !kv.IsUnanswered(err) {
			return result, err
		}
		if s.hasLeft(ctx) {
			return result, kv.ErrRerouted
		}
	}
	return result, s.detour(ctx, r, began, err)
}

// detour holds a request that has failed under a record.
func (s *Store) detour(ctx context.Context, under *record, at time.Time, cause error) error {
	return &kv.Detour{Cause: cause, At: at, Wait: func(since time.Time) error {
		return s.hold(ctx, under, since, cause)
	}}
}

// forward tries a request once in a follower.
func forward[T any](
	ctx context.Context, s *Store, r *record, remote func(link) (T, error),
) (none T, _ error) {
	if r.Overtaken {
		return none, kv.Because(kv.ErrFenced, "%s", otherFence)
	}
	l, err := s.linkFor(ctx, r)
	if err != nil {
		return none, err
	}
	return remote(l)
}

// hold waits before a request that failed under a record is repeated, or returns its final error.
func (s *Store) hold(ctx context.Context, under *record, began time.Time, cause error) error {
	r, err := s.read(ctx)
	if err != nil {
		return err
	}
	limit, pause := s.cfg.RequestTimeout, min(retryPause+s.since(began)/4, pollPause)
	if s.isPromoting(under) || s.isPromoting(r) {
		limit, pause = limit+promotionMax, retryPause
	}
	switch {
	case r.state() == kv.Fenced:
		return cause
	case r.state() != under.state():
		return nil
	case s.since(began) > limit:
		return cause
	case r.Mode == wire.ModePrimary && r.Epoch > 0: // whoever wrote that may have died
		if _, err := s.push(ctx, r); err == nil {
			return nil
		}
	}
	for range min(pause, limit-s.since(began)+holdStep) / holdStep {
		if !s.cfg.Runtime.Sleep(ctx, holdStep) {
			return kv.Because(kv.ErrTimeout, "%v: %v", kv.ErrTimeout, cause)
		}
		if _, epoch := s.Mode(); max(epoch, s.known.Load().Epoch) > r.Epoch {
			break
		}
	}
	return nil
}

func (s *Store) since(t time.Time) time.Duration { return s.cfg.Runtime.Now().Sub(t) }

// link is the source, as of a record.
type link struct {
	Source
	store  *Store
	record *record
}

// linkFor returns the source if a request may be passed to it.
func (s *Store) linkFor(ctx context.Context, r *record) (link, error) {
	source, err := s.sourceFor(r)
	l := link{source, s, r}
	switch {
	case !r.forwards():
		return l, kv.ErrFenced
	case err != nil:
		return l, err
	case r.Differs:
		return l, kv.Because(kv.ErrNotReady, "%v; see %s", errDiverged, s.statusCommand())
	case r.Tied && r.Cluster == 0:
		return l, kv.Because(kv.ErrNoLeader, "the tenant has not been compared with its source yet")
	case s.Standing().Leader == 0:
		return l, kv.Because(kv.ErrNoLeader, "shard 0 has no leader, so this node can't know "+
			"whether the cluster still follows; see miruvor status")
	case kv.ClusterID(s.sourceID.Load()) != r.Cluster:
		_, err = l.head(ctx, 0)
	}
	return l, err
}

// head is Head, if the endpoints lead to the cluster that is followed.
func (l link) head(ctx context.Context, at kv.Revision) (kv.Revision, error) {
	h, err := l.Head(ctx, at)
	if errors.Is(err, kv.ErrFutureRevision) { // not here, if the cluster is promoted by now
		h, err = l.Head(ctx, 0)
		h.Revision = min(h.Revision, at)
	}
	if err != nil {
		return 0, err
	}
	l.store.sourceID.Store(uint64(h.Cluster))
	if h.Cluster != l.record.Cluster {
		return 0, kv.Because(kv.ErrNoLeader, "--follow of this node leads to cluster %v, but the "+
			"source is %v", h.Cluster, l.record.Cluster)
	}
	if h.Replaced {
		return 0, kv.Because(kv.ErrNoLeader, "%v", errDiverged)
	}
	return h.Revision, nil
}

// catchUp returns once this cluster has all that the source had at the call, and that revision.
// It returns kv.ErrCompacted if the source has compacted at, which may be 0.
func (l link) catchUp(ctx context.Context, at kv.Revision) (kv.Revision, error) {
	head, err := l.head(ctx, at)
	if err != nil {
		return 0, err
	}
	position, err := l.store.await(ctx, head)
	if err == nil && position < head { // the shard does not replay yet, or no longer
		err = kv.Because(kv.ErrNoLeader, "revision %d of the source has not arrived", int64(head))
	}
	return head, err
}

// await waits until a revision is replayed, and returns the last that is.
func (s *Store) await(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	req := wire.Follow{Op: wire.FollowAwait, Through: rev}
	req.Epoch = s.known.Load().Generation // a deposed leader may have an earlier history
	resp, err := s.Follow(ctx, req)
	if err != nil {
		err = fmt.Errorf("wait for revision %d of the source: %w", int64(rev), err)
	}
	return resp.Revision, err
}

// confirm returns the error of a request that a fence does not refuse. It has the request repeated
// if the cluster was promoted or emptied meanwhile.
func (l link) confirm(ctx context.Context, result error) error {
	switch r, err := l.store.read(ctx); {
	case err != nil:
		return err
	case !r.forwards() || r.Generation != l.record.Generation:
		return kv.ErrFenced
	}
	return result
}
