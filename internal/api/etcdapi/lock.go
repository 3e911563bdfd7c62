package etcdapi

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// lockServer is etcd's Lock service: locks are queues.
type lockServer struct {
	v3lockpb.UnimplementedLockServer
	api *API
}

// errSessionExpired is etcd's error for a lease that ended during the wait.
var errSessionExpired = errors.New("mutex: session is expired")

// Lock waits until the client has the lock, and keeps it while the lease lives. If the
// lease has the lock already, Lock returns at once.
func (s *lockServer) Lock(
	ctx context.Context, r *v3lockpb.LockRequest,
) (*v3lockpb.LockResponse, error) {
	ctx, release := s.api.cancelOnDrain(ctx)
	defer release()
	p, at, err := s.api.lock(ctx, queuePrefix(r.Name), r.Lease)
	if err != nil {
		return nil, recipeError(err)
	}
	return &v3lockpb.LockResponse{Header: s.api.header(ctx, at), Key: p.key}, nil
}

// lock adds an entry to the queue and waits until it is the first. If that fails, it
// removes the entry, unless an earlier call may have got the lock with it.
func (a *API) lock(
	ctx context.Context, prefix []byte, given int64,
) (p queueEntry, at kv.Revision, err error) {
	lease, err := a.leaseOrNew(ctx, given)
	if err != nil {
		return p, 0, err
	}
	p, found, at, err := a.enqueue(ctx, prefix, lease, nil)
	if err != nil {
		return p, 0, err
	}
	waited, err := a.waitTurn(ctx, prefix, p)
	if err == nil && waited {
		at, err = a.checkQueued(ctx, p)
	}
	if err != nil && (found == nil || waited) {
		// If this fails, too, the entry ends with its lease.
		_, _ = a.dequeue(ctx, p)
	}
	return p, at, err
}

// checkQueued returns the current revision, or an error if the entry is no longer in
// the queue.
func (a *API) checkQueued(ctx context.Context, p queueEntry) (kv.Revision, error) {
	resp, err := untilAdmitted(ctx, a, a.store.Range, kv.RangeRequest{Range: kv.PointRange(p.key)})
	if err != nil {
		return 0, err
	}
	if len(resp.KVs) == 0 || resp.KVs[0].CreateRevision != p.created {
		return 0, errSessionExpired
	}
	return resp.Revision, nil
}

// Unlock releases the lock, or stops waiting for it. The key is the result of Lock.
func (s *lockServer) Unlock(
	ctx context.Context, r *v3lockpb.UnlockRequest,
) (*v3lockpb.UnlockResponse, error) {
	if len(r.Key) == 0 {
		return nil, recipeError(rpctypes.ErrGRPCEmptyKey)
	}
	remove := kv.Op{Delete: &kv.DeleteRequest{Range: kv.PointRange(r.Key)}}
	resp, err := untilAdmitted(ctx, s.api, s.api.store.Txn, kv.TxnRequest{Success: []kv.Op{remove}})
	if err != nil {
		return nil, recipeError(err)
	}
	return &v3lockpb.UnlockResponse{Header: s.api.header(ctx, resp.Revision)}, nil
}
