package follow

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/timeline"
)

// TenantNode is one tenant of the local node.
type TenantNode interface {
	Node
	Shard() kv.ShardID
	// Leader returns the leader that the node's replica knows. If it is 0, the node hears of a new
	// mode only by Follow. It does not block.
	Leader() kv.NodeID
}

// tenant is what the Store of a tenant has beyond that of a cluster.
type tenant struct {
	TenantNode
	// readAt is the start of the last successful read of the record.
	readAt atomic.Pointer[time.Time]
	// wakes counts the calls of wake since the loops began. It is 0 while they don't run.
	wakes atomic.Int64
}

// tenantMagic is the upper half of each tenant's cluster ID.
const tenantMagic = 0x7e4a47fe

// TenantID returns the cluster ID that the clients of a tenant see. By it a follower tells two
// tenants apart, or one from what was restored in its place, and knows that it has no users.
func TenantID(of kv.ClusterID, shard kv.ShardID) kv.ClusterID {
	return tenantMagic<<32 | kv.ClusterID(uint32(of^of>>32)+uint32(shard))
}

// sharesUsers reports whether the source's users are the follower's. Tenants have none.
func (s *Store) sharesUsers(r *record) bool {
	return s.tenant == nil && r.Cluster>>32 != tenantMagic
}

// Standing implements kv.Maintainer.
func (s *Store) Standing() kv.Standing {
	st := s.Node.Standing()
	if s.tenant != nil {
		st.Cluster = TenantID(st.Cluster, s.tenant.Shard())
	}
	return st
}

// Status implements kv.Store. A node completes the status of its cluster by itself.
func (s *Store) Status(ctx context.Context) (kv.Status, error) {
	st, err := s.Node.Status(ctx)
	if s.tenant != nil {
		s.CompleteStatus(&st)
	}
	return st, err
}

// ModeChanged tells the Store of a tenant that the node may have heard of a new mode. It does not
// block.
func (s *Store) ModeChanged() {
	_, epoch := s.Mode()
	if r := s.known.Load(); epoch > 0 && (r == nil || r.Epoch < epoch) {
		s.wake()
	}
}

// wake runs the loops of a tenant until it is idle.
func (s *Store) wake() {
	t := s.tenant
	if t == nil || s.cfg.Go == nil || t.wakes.Add(1) > 1 {
		return
	}
	s.cfg.Go(func(ctx context.Context) {
		for again := true; again; {
			wakes := t.wakes.Load()
			_ = s.Run(ctx) // only a cluster fails to begin
			again = ctx.Err() == nil && !t.wakes.CompareAndSwap(wakes, 0)
		}
	})
}

// isIdle reports whether the Store is a tenant's, and its loops have nothing to do.
func (s *Store) isIdle(r *record) bool {
	return s.tenant != nil && r.Access == nil && !r.Tied && !r.Mode.Replays() &&
		s.clients.areClosed()
}

// refresh is current. But where no replica tells the node of a tenant's mode, it reads a record
// that is older than pollPause again.
func (s *Store) refresh(ctx context.Context) (*record, error) {
	if t := s.tenant; t != nil && t.Leader() == 0 {
		if at := t.readAt.Load(); at == nil || s.since(*at) > pollPause {
			began := s.cfg.Runtime.Now()
			if _, err := s.read(ctx); err != nil {
				return nil, err
			}
			t.readAt.Store(&began)
		}
	}
	return s.current(ctx)
}

// Begin makes a new tenant, which no client has reached yet, follow a source.
func (s *Store) Begin(ctx context.Context, to Address) error {
	return s.setSource(ctx, to, func(next *record) error {
		if next.Mode.Replays() {
			return nil
		}
		next.Mode = wire.ModeCopying
		return s.checkNew(ctx)
	})
}

// SetSource gives a tenant that follows other endpoints or credentials. A fenced tenant then
// follows the one that has fenced it. So does a primary from which another has taken over.
func (s *Store) SetSource(ctx context.Context, to Address) error {
	if err := s.yieldTo(ctx, to); err != nil {
		return err
	}
	return s.setSource(ctx, to, func(next *record) error {
		if next.Mode == wire.ModePrimary && !next.observes() {
			return kv.Invalid("the tenant serves by itself; only a new or a fenced one can begin " +
				"to follow: see miruvor tenant create --follow")
		}
		return nil
	})
}

// setSource tries a source, and records it. prepare changes the next record, or refuses.
func (s *Store) setSource(ctx context.Context, to Address, prepare func(*record) error) error {
	head, err := s.trySource(ctx, to)
	if err != nil {
		return err
	}
	for {
		r, err := s.read(ctx)
		if err != nil {
			return err
		}
		next := *r
		next.Source, next.Access, next.Named, next.Session = to.Endpoints, &to.Access, r.Epoch+1, 0
		if r.state() == kv.Fenced && !r.Fence.isOf(head.Cluster) {
			return errNotSuccessor
		}
		if err = prepare(&next); err == nil {
			_, err = s.write(ctx, next)
		}
		if !errors.Is(err, errSuperseded) {
			return err
		}
	}
}

// trySource returns kv.ErrInvalid unless a source answers, and accepts the credentials.
func (s *Store) trySource(ctx context.Context, to Address) (Head, error) {
	to.Guard = Unrecorded{Follower: s.Standing().Cluster}
	source, err := s.cfg.Dial(to)
	if err != nil {
		return Head{}, err
	}
	defer source.Close()
	head, err := source.Head(ctx, 0)
	switch {
	case err != nil:
		return head, kv.Invalid("can't follow: %v", err)
	case head.Cluster == s.Standing().Cluster:
		return head, kv.Invalid("a tenant can't follow itself")
	}
	return head, nil
}

// noun says in a message what follows.
func (s *Store) noun() string { return s.either("cluster", "tenant") }

// either chooses the words for a cluster, or those for a tenant.
func (s *Store) either(cluster, tenant string) string {
	if s.tenant != nil {
		return tenant
	}
	return cluster
}

func (s *Store) statusCommand() string { return s.either("miruvor status", "miruvor tenant show") }

func (s *Store) promoteCommand() string {
	if r := s.known.Load(); r != nil && r.Tied {
		return s.cfg.Cluster.promoteCommand()
	}
	return s.either("miruvor promote", "miruvor tenant promote")
}

// RequestTimes passes a request of package timeline on to the node.
func (s *Store) RequestTimes(ctx context.Context) {
	if n, ok := s.Node.(timeline.Delayed); ok {
		n.RequestTimes(ctx)
	}
}

// Now implements sched.Clock, with the time of the node.
func (s *Store) Now() time.Time { return sched.Now(s.Node) }
