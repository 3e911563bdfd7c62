package auth

import (
	"context"
	"strconv"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// Front is everything that the APIs need from a node.
type Front interface {
	kv.Store
	kv.Maintainer
	kv.NodeAdmin
}

// auditor wraps a Guard and measures each call, allowed or not. Like Guard, it spells out
// every method. The Keeper measures calls about users and roles.
type auditor struct {
	guard *Guard
}

var _ Front = (*auditor)(nil)

// Front returns what the APIs must use: the guard, wrapped by the auditor.
func (g *Guard) Front() Front { return &auditor{g} }

// Range implements kv.Store.
func (o *auditor) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	ctx, a := o.guard.audit(ctx, "Range")
	a.keys("read", req.Range)
	resp, err := o.guard.Range(ctx, req)
	a.usage = meter.OfRange(&req, &resp)
	return resp, a.end(err)
}

// Txn implements kv.Store.
func (o *auditor) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	ctx, a := o.guard.audit(ctx, "Txn")
	resp, err := o.guard.Txn(ctx, req)
	a.usage = meter.OfTxn(&req, &resp, err)
	a.txn(&req, err != nil || resp.Succeeded, err != nil || !resp.Succeeded)
	return resp, a.end(err)
}

// Compact implements kv.Store.
func (o *auditor) Compact(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	ctx, a := o.guard.audit(ctx, "Compact")
	a.number("revision", int64(rev))
	current, err := o.guard.Compact(ctx, rev)
	return current, a.endControl(err)
}

// BumpRevision implements kv.Store.
func (o *auditor) BumpRevision(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	ctx, a := o.guard.audit(ctx, "BumpRevision")
	a.number("revision", int64(rev))
	current, err := o.guard.BumpRevision(ctx, rev)
	return current, a.endControl(err)
}

// LeaseGrant implements kv.Store.
func (o *auditor) LeaseGrant(ctx context.Context, req kv.LeaseGrantRequest) (kv.Lease, error) {
	ctx, a := o.guard.audit(ctx, "LeaseGrant")
	lease, err := o.guard.LeaseGrant(ctx, req)
	a.number("lease", int64(max(req.ID, lease.ID)))
	return lease, a.endControl(err)
}

// LeaseRevoke implements kv.Store.
func (o *auditor) LeaseRevoke(ctx context.Context, id kv.LeaseID) (kv.Revision, error) {
	ctx, a := o.guard.audit(ctx, "LeaseRevoke")
	a.number("lease", int64(id))
	rev, err := o.guard.LeaseRevoke(ctx, id)
	a.usage.Revision = rev
	return rev, a.endControl(err)
}

// LeaseKeepAlive implements kv.Store.
func (o *auditor) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	ctx, a := o.guard.audit(ctx, "LeaseKeepAlive")
	a.number("lease", int64(id))
	lease, err := o.guard.LeaseKeepAlive(ctx, id)
	return lease, a.endControl(err)
}

// LeaseTimeToLive implements kv.Store.
func (o *auditor) LeaseTimeToLive(
	ctx context.Context, id kv.LeaseID, keys bool,
) (kv.Lease, error) {
	ctx, a := o.guard.audit(ctx, "LeaseTimeToLive")
	a.number("lease", int64(id))
	lease, err := o.guard.LeaseTimeToLive(ctx, id, keys)
	return lease, a.endControl(err)
}

// Leases implements kv.Store.
func (o *auditor) Leases(ctx context.Context) (kv.LeaseList, error) {
	ctx, a := o.guard.audit(ctx, "Leases")
	list, err := o.guard.Leases(ctx)
	return list, a.endControl(err)
}

// Status implements kv.Store.
func (o *auditor) Status(ctx context.Context) (kv.Status, error) {
	ctx, a := o.guard.audit(ctx, "Status")
	st, err := o.guard.Status(ctx)
	return st, a.end(err)
}

// Statuses implements kv.Maintainer.
func (o *auditor) Statuses(ctx context.Context) ([]kv.StatusAnswer, error) {
	ctx, a := o.guard.audit(ctx, "Statuses")
	list, err := o.guard.Statuses(ctx)
	return list, a.end(err)
}

// Standing implements kv.Maintainer. It is not a client call, so it is not logged.
func (o *auditor) Standing() kv.Standing { return o.guard.Standing() }

// Alarms implements kv.Maintainer.
func (o *auditor) Alarms(ctx context.Context) ([]kv.Alarm, error) {
	ctx, a := o.guard.audit(ctx, "Alarms")
	list, err := o.guard.Alarms(ctx)
	return list, a.end(err)
}

// RaiseAlarm implements kv.Maintainer.
func (o *auditor) RaiseAlarm(ctx context.Context, alarm kv.Alarm) (changed bool, err error) {
	ctx, a := o.guard.audit(ctx, "RaiseAlarm")
	a.number("node", int64(alarm.Node))
	changed, err = o.guard.RaiseAlarm(ctx, alarm)
	return changed, a.end(err)
}

// ClearAlarm implements kv.Maintainer.
func (o *auditor) ClearAlarm(ctx context.Context, alarm kv.Alarm) (changed bool, err error) {
	ctx, a := o.guard.audit(ctx, "ClearAlarm")
	a.number("node", int64(alarm.Node))
	changed, err = o.guard.ClearAlarm(ctx, alarm)
	return changed, a.end(err)
}

// MoveLeader implements kv.Maintainer.
func (o *auditor) MoveLeader(ctx context.Context, to kv.NodeID) error {
	ctx, a := o.guard.audit(ctx, "MoveLeader")
	a.number("node", int64(to))
	return a.end(o.guard.MoveLeader(ctx, to))
}

// Defragment implements kv.Maintainer.
func (o *auditor) Defragment(ctx context.Context) error {
	ctx, a := o.guard.audit(ctx, "Defragment")
	return a.end(o.guard.Defragment(ctx))
}

// AddNode implements kv.NodeAdmin.
func (o *auditor) AddNode(ctx context.Context, name, peer string) (kv.NodeID, error) {
	ctx, a := o.guard.audit(ctx, "AddNode")
	a.text("peer", peer)
	id, err := o.guard.AddNode(ctx, name, peer)
	a.number("node", int64(id))
	return id, a.end(err)
}

// RemoveNode implements kv.NodeAdmin.
func (o *auditor) RemoveNode(ctx context.Context, id kv.NodeID) error {
	ctx, a := o.guard.audit(ctx, "RemoveNode")
	a.number("node", int64(id))
	return a.end(o.guard.RemoveNode(ctx, id))
}

// AddLearner implements kv.NodeAdmin.
func (o *auditor) AddLearner(ctx context.Context, name, peer string) (kv.NodeID, error) {
	ctx, a := o.guard.audit(ctx, "AddLearner")
	a.text("peer", peer)
	id, err := o.guard.AddLearner(ctx, name, peer)
	a.number("node", int64(id))
	return id, a.end(err)
}

// PromoteNode implements kv.NodeAdmin.
func (o *auditor) PromoteNode(ctx context.Context, id kv.NodeID) error {
	ctx, a := o.guard.audit(ctx, "PromoteNode")
	a.number("node", int64(id))
	return a.end(o.guard.PromoteNode(ctx, id))
}

// DrainNode implements kv.NodeAdmin.
func (o *auditor) DrainNode(
	ctx context.Context, id kv.NodeID, drained bool,
) (unchanged bool, err error) {
	ctx, a := o.guard.audit(ctx, "DrainNode")
	a.number("node", int64(id))
	a.text("drained", strconv.FormatBool(drained))
	unchanged, err = o.guard.DrainNode(ctx, id, drained)
	return unchanged, a.end(err)
}

// MoveNode implements kv.NodeAdmin.
func (o *auditor) MoveNode(ctx context.Context, id kv.NodeID, peer string) error {
	ctx, a := o.guard.audit(ctx, "MoveNode")
	a.number("node", int64(id))
	a.text("peer", peer)
	return a.end(o.guard.MoveNode(ctx, id, peer))
}

// SplitShard implements kv.NodeAdmin.
func (o *auditor) SplitShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	ctx, a := o.guard.audit(ctx, "SplitShard")
	a.text("at", string(at))
	change, err := o.guard.SplitShard(ctx, at)
	return change, a.end(err)
}

// MergeShard implements kv.NodeAdmin.
func (o *auditor) MergeShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	ctx, a := o.guard.audit(ctx, "MergeShard")
	a.text("at", string(at))
	change, err := o.guard.MergeShard(ctx, at)
	return change, a.end(err)
}

// MoveShard implements kv.NodeAdmin.
func (o *auditor) MoveShard(ctx context.Context, move kv.ShardMove) (kv.ShardChange, error) {
	ctx, a := o.guard.audit(ctx, "MoveShard")
	a.number("shard", int64(move.Shard))
	a.number("from", int64(move.From))
	a.number("to", int64(move.To))
	change, err := o.guard.MoveShard(ctx, move)
	return change, a.end(err)
}

// Watch implements kv.Store. It logs each added watch, and the end of a stream that loses
// its permission.
func (o *auditor) Watch(ctx context.Context) (kv.WatchStream, error) {
	ctx, a := o.guard.audit(ctx, "Watch")
	stream, err := o.guard.Watch(ctx)
	if err != nil {
		return nil, a.end(err)
	}
	if a.keeper == nil {
		return stream, nil
	}
	w := &auditedWatches{stream: a}
	w.WatchStream = o.guard.policy.Meter.Watches(a.ctx, stream, w.stream.caller)
	return w, nil
}

type auditedWatches struct {
	kv.WatchStream
	// stream is the call that began the stream; the guard tells it the user. It never ends.
	stream call
	ended  sync.Once
}

// measure runs f as a call of the stream's caller.
func (w *auditedWatches) measure(f func(*call) error) error {
	ctx, a := w.stream.keeper.audit(w.stream.ctx, "Watch")
	a.usage.Operation = meter.WatchOperation
	err := f(&a)
	meter.From(ctx).SetUser(w.stream.measured.User())
	return a.end(err)
}

// Add implements kv.WatchStream.
func (w *auditedWatches) Add(req kv.WatchRequest) (id kv.WatchID, err error) {
	err = w.measure(func(a *call) error {
		a.keys("read", req.Range)
		a.usage.Keys = meter.KeysOf(req.Range)
		id, err = w.WatchStream.Add(req)
		return err
	})
	return id, err
}

// Next implements kv.WatchStream.
func (w *auditedWatches) Next(ctx context.Context) (kv.WatchResponse, error) {
	resp, err := w.WatchStream.Next(ctx)
	if isRefusal(err) {
		w.ended.Do(func() { _ = w.measure(func(*call) error { return err }) })
	}
	return resp, err
}
