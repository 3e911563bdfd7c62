package node

import (
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// behindMax is the timeout for the linearizable read that follows a serializable one if
// that lacks a write of this node.
const behindMax = 500 * time.Millisecond

// noteAnswer records the revision of a reply, for the status.
func (s *store) noteAnswer(r *worker.Reply) {
	switch {
	case r.Range != nil:
		s.answered.Raise(r.Range.Revision)
	case r.Txn != nil:
		s.answered.Raise(r.Txn.Revision)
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
