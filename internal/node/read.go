package node

import (
	"context"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// behindMax is the timeout for the linearizable read that follows a serializable one if
// that lacks a write of this node.
const behindMax = 500 * time.Millisecond

// noteAnswer records the revision of a reply.
func (s *store) noteAnswer(r *worker.Reply) {
	switch {
	case r.Range != nil:
		s.answered.Raise(r.Range.Revision)
	case r.Txn != nil:
		s.answered.Raise(r.Txn.Revision)
	case r.Lease != nil:
		s.answered.Raise(r.Lease.Lease.Revision)
	}
}

// noteWrite records the revision of a write before the answer is sent.
func (s *store) noteWrite(rev kv.Revision) { s.written.Raise(rev) }

// noteWriteOf calls noteWrite if the transaction has written.
func (s *store) noteWriteOf(resp *kv.TxnResponse) {
	if resp.Wrote() {
		s.noteWrite(resp.Revision)
	}
}

// readLocal reads without the leader, unless the result would lack a write that this
// node has answered: as with etcd, a client that uses only one node always reads its
// own writes. If there is no leader, it returns the old state after all, and later
// reads don't wait for that write again.
func (s *store) readLocal(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	written := s.written.Get()
	r, err := s.do(ctx, req.Start, worker.Request{Range: &req})
	if err != nil {
		return kv.RangeResponse{}, err
	}
	if r.Range.Revision >= written {
		return *r.Range, nil
	}
	req.Serializable = false
	soon, cancel := context.WithTimeout(ctx, s.cfg.Timers.Beyond(behindMax))
	defer cancel()
	fresh, err := s.do(kv.WithContinuation(soon), req.Start, worker.Request{Range: &req})
	switch {
	case err == nil:
		return *fresh.Range, nil
	case ctx.Err() == nil: // the caller's timeout was not the cause
		s.written.Forget(written)
	}
	return *r.Range, nil
}

// readRevision answers kv.KnownRevisionRequest. A replica of the only shard knows the revision as
// well as a member of etcd does. Without one the node asks the oracle, and else any replica.
func (s *store) readRevision(
	ctx context.Context, shard kv.ShardID, req kv.RangeRequest,
) (kv.RangeResponse, error) {
	if s.hasOnlyShard() || !s.refreshRevision(ctx, req) {
		r, err := s.doAt(ctx, shard, worker.Request{Range: &req})
		if err != nil {
			return kv.RangeResponse{}, err
		}
		return kv.RangeResponse{Revision: max(r.Range.Revision, s.answered.Get())}, nil
	}
	return kv.RangeResponse{Revision: max(kv.FirstRevision, s.answered.Get())}, nil
}

// hasOnlyShard reports whether one shard has all keys and revisions, and a replica here.
func (s *store) hasOnlyShard() bool {
	only := s.shards.Map().Shard(s.routes().Oracle())
	return only != nil && only.ID != kv.SystemShard && slices.Contains(only.Nodes, s.self.ID)
}

// refreshPauses is the pause after a request of refreshRevision, in multiples of its latency.
// So a client that creates watches one by one waits for at most a fifth of its time.
const refreshPauses = 4

// refreshRevision raises answered to the oracle's revision, unless it has just tried to. It
// reports whether answered will do.
func (s *store) refreshRevision(ctx context.Context, req kv.RangeRequest) bool {
	began, known := time.Now(), s.answered.Get()
	if at := s.refreshAt.Load(); at != nil && began.Before(*at) && known != 0 {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timers.Beyond(behindMax))
	defer cancel()
	req.Serializable = false
	resp, err := s.Range(ctx, req)
	if err == nil && resp.Revision < known { // a recovery has taken revisions back
		s.answered.Forget(known)
		s.answered.Raise(resp.Revision)
	}
	s.refreshAt.Store(new(time.Now().Add(refreshPauses * time.Since(began))))
	return err == nil
}
