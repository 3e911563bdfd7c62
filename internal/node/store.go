package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/readplan"
	"github.com/miruvor/miruvor/internal/core/txn"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// store answers the requests of clients. It passes them to the threads, within limits,
// and waits for the replies.
type store struct {
	*resources
	space      *space
	membership *membership
	admin      *clusterAdmin
	// tenant is the one that it serves. view is its shard map, nil for the default tenant.
	tenant kv.ShardID
	view   *placement.Map
	// limiters limit the requests to each shard.
	limiters *shardLimiters
	ledger   *admission.Ledger
	// granted has the leases that were granted through this node.
	granted *grantedLeases
	// written is the highest revision of a write that this node has answered.
	written kv.Highest
	// answered is the same for reads and writes. A node without a copy knows no other.
	answered kv.Highest
	// refreshAt is when refreshRevision asks the oracle again, nil before the first time.
	refreshAt atomic.Pointer[time.Time]
}

var _ kv.Store = (*Node)(nil)

// of returns the store of another tenant.
func (s *store) of(tenant kv.ShardID) *store {
	return &store{
		resources: s.resources, space: s.space, membership: s.membership, limiters: s.limiters,
		ledger: s.ledger, granted: s.granted,
		admin: s.admin, tenant: tenant, view: s.shards.Map().Of(tenant),
	}
}

// routes returns the map with the tenant's shards.
func (s *store) routes() *placement.Map { return cmp.Or(s.view, s.shards.Map()) }

// system returns what the node knows of the tenant's system shard. It follows only that of the
// default tenant.
func (s *store) system() *worker.SystemState {
	if s.tenant != kv.DefaultTenant {
		return nil
	}
	return s.systemState.Load()
}

// Range implements kv.Store.
func (s *store) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if err := s.cfg.Limits.CheckRange(&req); err != nil {
		return kv.RangeResponse{}, err
	}
	if err := s.checkFloor(req.Revision); err != nil && !req.Hold {
		return kv.RangeResponse{}, err
	}
	m, call := s.routes(), worker.Request{Range: &req}
	shard := m.Locate(req.Start).ID
	switch plan := call.ReadPlan(m); {
	case plan == readplan.Local && req.Revision == 0 && req.Empty() && req.CountOnly:
		return s.readRevision(ctx, shard, req)
	case plan == readplan.Local && req.Revision == 0:
		return s.readLocal(ctx, req)
	case plan == readplan.OracleOnly:
		shard = m.Oracle() // the other shard may be overloaded
	}
	r, err := s.doAt(ctx, shard, call)
	if err != nil {
		return kv.RangeResponse{}, err
	}
	return *r.Range, nil
}

// Txn implements kv.Store.
func (s *store) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	shape, err := s.cfg.Limits.ShapeOf(&req)
	if err != nil {
		return kv.TxnResponse{}, err
	}
	req.Shape = nil // the core derives other requests from this one
	if err := s.space.longKeys.admit(shape.PutKeyBytes, s.tenant, s.cfg.MemoryBytes); err != nil {
		return kv.TxnResponse{}, err
	}
	shards := func(m *placement.Map) []kv.ShardID { return putShards(m, &req) }
	if err := s.checkRoom(shards); err != nil {
		return kv.TxnResponse{}, err
	}
	if err := s.awaitWidening(ctx); err != nil {
		return kv.TxnResponse{}, err
	}
	shard := s.routes().Locate(firstKey(&req)).ID
	call := worker.Request{Txn: &req}
	if len(s.routes().Shards) > 1 && shape.PutValueBytes >= wire.LongValueBytes {
		call.DirectBytes = wire.LongValueBytes
	}
	r, err := s.doShaped(ctx, shard, call, &shape)
	for errors.Is(err, kv.ErrTooLarge) && call.Txn.BytesMax > 0 && shape.Grow != nil {
		admission.AccountOf(ctx).ChargeBytes(-int64(shape.Bytes)) // the next run pays them
		call.Txn = new(req)
		if call.Txn.BytesMax, err = shape.Grow(); err == nil {
			r, err = s.doShaped(ctx, shard, call, &shape)
		}
	}
	if errors.Is(err, kv.ErrTooLarge) && s.canClear(&req) {
		r, err = s.doShaped(ctx, shard, worker.Request{Txn: call.Txn, Clears: true}, &shape)
	}
	if err != nil {
		return kv.TxnResponse{}, err
	}
	s.noteWriteOf(r.Txn)
	return *r.Txn, nil
}

// canClear reports whether a transaction can delete its ranges in parts. A coordinator can't get
// the current revision of a tenant, which a read of the past needs.
func (s *store) canClear(req *kv.TxnRequest) bool {
	return txn.CanClear(req) && (!s.tenant.IsTenant() || !mvcc.HasRevision(req))
}

// BumpRevision implements kv.Store.
func (s *store) BumpRevision(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	if err := kv.CheckBump(rev); err != nil {
		return 0, err
	}
	r, err := s.do(ctx, nil, worker.Request{BumpTo: rev})
	if err != nil {
		return 0, err
	}
	s.noteWrite(r.Txn.Revision)
	return r.Txn.Revision, nil
}

// firstKey returns a key of req. The request goes to the thread that has the key's
// shard.
func firstKey(req *kv.TxnRequest) []byte {
	if len(req.Compares) > 0 {
		return req.Compares[0].Key
	}
	if len(req.Success) == 0 {
		return nil
	}
	switch op := req.Success[0]; {
	case op.Put != nil:
		return op.Put.Key
	case op.Range != nil:
		return op.Range.Start
	case op.Delete != nil:
		return op.Delete.Start
	}
	return nil
}

// do passes a request to the thread that has the key's shard on this node.
func (s *store) do(ctx context.Context, key []byte, req worker.Request) (worker.Reply, error) {
	return s.doAt(ctx, s.routes().Locate(key).ID, req)
}

// localReadBytes is the usual size of values from which on a follower reads them itself.
// Shorter ones come more cheaply from the leader: see docs/decisions/0030.
const localReadBytes = 2 << 10

// doAt passes a request to the thread that has a shard on this node, unless the shard
// or the node is overloaded.
func (s *store) doAt(
	ctx context.Context, shard kv.ShardID, req worker.Request,
) (worker.Reply, error) {
	return s.doShaped(ctx, shard, req, nil)
}

// doShaped is doAt for any request. Only a transaction has a shape.
func (s *store) doShaped(
	ctx context.Context, shard kv.ShardID, req worker.Request, shape *kv.Shape,
) (worker.Reply, error) {
	if req.Map == nil {
		req.Tenant, req.Routed, shard = s.tenant, kv.RouteOf(ctx), cmp.Or(s.tenant, shard)
	}
	slot, began := s.limiters.slot(shard, &req, shape), time.Now()
	if err := s.admit(ctx, shard, &req, shape, &slot); err != nil {
		return worker.Reply{}, err
	}
	req.LongValues = slot.estimate != nil && req.Range.IsPoint() && slot.bytes >= localReadBytes
	r, err := s.doAdmitted(ctx, shard, &req, &slot)
	if errors.Is(err, kv.ErrTooManyRequests) && slot.mayRetry(ctx, &req) &&
		s.admit(ctx, shard, &req, shape, &slot) == nil {
		r, err = s.doAdmitted(ctx, shard, &req, &slot)
	}
	s.measured.observeReply(&req, &r, err)
	if err == nil && (req.Txn != nil || req.Range != nil) {
		s.calls.observe(ctx, shard, &r, time.Since(began))
	}
	s.noteAnswer(&r)
	if errors.Is(err, kv.ErrTimeout) && s.Standing().Leader == 0 &&
		s.routes().Oracle() == kv.SystemShard {
		// The request may have waited for a revision, which its own shard does not tell.
		err = fmt.Errorf("%w: this node knows no leader of shard 0, the system shard; "+
			"see miruvor status", err)
	}
	return r, err
}

// admit takes a request through the node's gate. Unless it fails, the slot must be released.
func (s *store) admit(
	ctx context.Context, shard kv.ShardID, req *worker.Request, shape *kv.Shape, slot *limiterSlot,
) (err error) {
	if slot.turn, err = awaitTurn(ctx, shard, req, shape); err == nil && req.Txn != nil {
		slot.endBulk, err = s.admitBulk(ctx, req.Txn, shape)
	}
	if err == nil {
		if err = slot.admitOrWait(ctx, shard, req, s.cfg.RequestTimeout); err != nil {
			admission.AccountOf(ctx).NoteOverload()
		}
	}
	if err != nil {
		slot.endTurns(&worker.Reply{}, err)
	}
	return err
}

// doAdmitted passes a request to the thread, with a deadline. It releases the slot in
// any case.
func (s *store) doAdmitted(
	ctx context.Context, shard kv.ShardID, req *worker.Request, slot *limiterSlot,
) (worker.Reply, error) {
	threads, err := s.threads.get(), ctx.Err()
	switch {
	case err != nil:
		err = fmt.Errorf("%w: %w", kv.ErrTimeout, err)
	case len(threads) == 0:
		err = fmt.Errorf("%w: waiting for %s", kv.ErrNotReady, s.membership.waitingFor())
	}
	if err != nil {
		slot.release(&worker.Reply{}, err)
		return worker.Reply{}, err
	}
	t := threads[worker.Slot{Count: len(threads)}.Of(shard)]
	now := t.clock.now()
	req.Deadline = deadline(ctx, now, s.cfg.RequestTimeout)
	if req.Clears || req.Txn != nil && req.Txn.DeletesRange() {
		req.CountDeadline = deadline(ctx, now, kv.DeleteTimeout)
	}
	r, err := t.do(ctx, now, req, slot)
	meter.From(ctx).AddTiming(&r.Timing)
	switch {
	case err == nil:
		return r, r.Err
	case errors.Is(err, kv.ErrStopped):
		return r, err
	case mayWrite(req):
		return r, fmt.Errorf("%w: %w", kv.ErrUncertain, err)
	}
	return r, fmt.Errorf("%w: %w", kv.ErrTimeout, err)
}

// mayWrite reports whether a request that gets no answer may have changed something.
func mayWrite(req *worker.Request) bool {
	return req.Txn != nil || req.Compact != nil || req.Lease.Once() || req.Alarm.Once() ||
		req.Record.Once() || req.Map.Once()
}

// deadline returns when the worker gives up a request: after the timeout, or before the
// caller does. The worker's error says why the request failed, so its deadline is
// earlier than the caller's, by more than a tick.
func deadline(ctx context.Context, now wire.Instant, timeout time.Duration) wire.Instant {
	if at, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(at))
	}
	margin := min(max(timeout/20, 2*tickInterval), timeout/2)
	return now + wire.Instant(timeout-margin)
}
