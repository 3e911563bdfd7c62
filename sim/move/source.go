package move

import (
	"context"
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// source is a process's client of the cluster that it follows. It stands for package etcdclient.
type source struct {
	w    *world
	from *cluster
	// failures selects the member to call.
	failures int
	// tenant is the argument of Tenant.
	tenant string
}

func (s *source) member() *process {
	members := s.from.source.processes
	return members[s.failures%len(members)]
}

// call makes a request. It returns unanswered if no answer comes. The request may then still be on
// its way.
func call[T any](s *source, unanswered error, serve func(kv.Tenant) (T, error)) (T, error) {
	w, to := s.w, s.member()
	var result, none T
	if to.dead || s.from.cuts > 0 {
		s.failures++
		w.sleep(w.upTo(100 * time.Millisecond))
		return none, kv.Because(kv.ErrNoLeader, "%v is unreachable", to)
	}
	err, delay, timeout := unanswered, w.upTo(2*tick), requestTimeout+time.Second
	if !w.calm && w.oneIn(50) {
		delay, timeout = w.upTo(time.Second), w.upTo(time.Second)
	}
	request := w.spawn(to, func() {
		w.sleep(delay)
		if p := s.in(to); p != nil {
			result, err = serve(p.front())
		}
	})
	if errors.Is(unanswered, kv.ErrUncertain) {
		w.writes = append(w.writes, request)
	}
	if !w.await(timeout, request.hasEnded) || s.from.cuts > 0 || !w.calm && w.oneIn(100) ||
		isUnavailable(err) {
		if s.member() == to {
			s.failures++
		}
		return none, kv.Because(unanswered, "%v does not answer: %v", to, err)
	}
	return result, err
}

// isUnavailable reports whether etcd's API has no refusal for an error.
func isUnavailable(err error) bool {
	return errors.Is(err, kv.ErrTimeout) || errors.Is(err, kv.ErrNoLeader) ||
		errors.Is(err, kv.ErrUncertain) || errors.Is(err, kv.ErrConflict) ||
		errors.Is(err, kv.ErrNotReady)
}

// repeatable makes a request that does no harm if it is repeated, once makes any other.
func repeatable[T any](s *source, serve func(kv.Tenant) (T, error)) (T, error) {
	return call(s, kv.ErrNoLeader, serve)
}

func once[T any](s *source, serve func(kv.Tenant) (T, error)) (T, error) {
	return call(s, kv.ErrUncertain, serve)
}

func (s *source) Head(ctx context.Context, at kv.Revision) (follow.Head, error) {
	return repeatable(s, func(f kv.Tenant) (follow.Head, error) {
		resp, err := f.Range(ctx,
			kv.RangeRequest{Range: kv.PointRange([]byte{0}), Revision: at, CountOnly: true})
		return follow.Head{Cluster: f.Standing().Cluster, Revision: resp.Revision}, err
	})
}

func (s *source) Watch(ctx context.Context, from kv.Revision) (follow.Stream, error) {
	if from == 0 {
		head, err := s.Head(ctx, 0)
		if err != nil {
			return nil, err
		}
		from = head.Revision + 1
	}
	to := s.member()
	p := s.in(to)
	if p == nil {
		return nil, kv.ErrNotReady
	}
	return p.watchFrom(from, func() bool { return s.from.cuts > 0 || s.member() != to }), nil
}

func (s *source) Users(_ context.Context, known *auth.Tables) (*auth.Tables, error) {
	return known, nil
}

func (s *source) ChangeUsers(_ context.Context, _, _ *auth.Tables) error {
	return errors.ErrUnsupported
}

func (s *source) Close() {}

func (s *source) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	return repeatable(s, func(f kv.Tenant) (kv.RangeResponse, error) { return f.Range(ctx, req) })
}

func (s *source) Peek(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	return s.Range(ctx, req)
}

func (s *source) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	return once(s, func(f kv.Tenant) (kv.TxnResponse, error) { return f.Txn(ctx, req) })
}

func (s *source) Compact(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	return once(s, func(f kv.Tenant) (kv.Revision, error) { return f.Compact(ctx, rev) })
}

func (s *source) LeaseGrant(ctx context.Context, req kv.LeaseGrantRequest) (kv.Lease, error) {
	return once(s, func(f kv.Tenant) (kv.Lease, error) { return f.LeaseGrant(ctx, req) })
}

func (s *source) LeaseRevoke(ctx context.Context, id kv.LeaseID) (kv.Revision, error) {
	return once(s, func(f kv.Tenant) (kv.Revision, error) { return f.LeaseRevoke(ctx, id) })
}

func (s *source) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	return repeatable(s, func(f kv.Tenant) (kv.Lease, error) { return f.LeaseKeepAlive(ctx, id) })
}

func (s *source) LeaseTimeToLive(ctx context.Context, id kv.LeaseID, keys bool) (kv.Lease, error) {
	return repeatable(s, func(f kv.Tenant) (kv.Lease, error) {
		return f.LeaseTimeToLive(ctx, id, keys)
	})
}

func (s *source) Leases(ctx context.Context) (kv.LeaseList, error) {
	return repeatable(s, func(f kv.Tenant) (kv.LeaseList, error) { return f.Leases(ctx) })
}

func (s *source) Alarms(ctx context.Context) ([]kv.Alarm, error) {
	return repeatable(s, func(f kv.Tenant) ([]kv.Alarm, error) { return f.Alarms(ctx) })
}

func (s *source) RaiseAlarm(ctx context.Context, a kv.Alarm) (bool, error) {
	ctx = auth.NewContext(ctx, auth.Credentials{Tenant: auth.StandbyTenant})
	return repeatable(s, func(f kv.Tenant) (bool, error) { return f.RaiseAlarm(ctx, a) })
}

func (s *source) ClearAlarm(ctx context.Context, a kv.Alarm) (bool, error) {
	return repeatable(s, func(f kv.Tenant) (bool, error) { return f.ClearAlarm(ctx, a) })
}
