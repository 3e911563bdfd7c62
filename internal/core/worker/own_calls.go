package worker

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// submitOwn handles a request of the worker itself. The reply goes to then, later in
// the pass. A lease request goes to shard.
func (cs *calls) submitOwn(
	now wire.Instant, shard kv.ShardID, req Request, then func(wire.Instant, Reply),
) {
	req.LeaseShard = shard
	cs.begin(now, &call{req: req, then: then})
}

// runReplies delivers the replies to the worker's own requests. It reports whether
// there were any.
func (cs *calls) runReplies(now wire.Instant) bool {
	list := cs.own
	cs.own = nil
	for _, r := range list {
		r.then(now, r.reply)
	}
	return len(list) > 0
}

// ownReply is a reply to a request of the worker itself.
type ownReply struct {
	then  func(wire.Instant, Reply)
	reply Reply
}

// runTxn runs a transaction of the control plane.
func (cs *calls) runTxn(
	now wire.Instant, req *kv.TxnRequest, deadline wire.Instant,
	then func(wire.Instant, *kv.TxnResponse, error),
) {
	cs.submitOwn(now, kv.SystemShard, Request{Txn: req, Deadline: deadline},
		func(now wire.Instant, r Reply) { then(now, r.Txn, r.Err) })
}

// requestLease sends a shard a lease request of the control plane.
func (cs *calls) requestLease(
	now wire.Instant, shard kv.ShardID, req *wire.Lease, deadline wire.Instant,
	then func(wire.Instant, *wire.LeaseResponse, error),
) {
	cs.submitOwn(now, shard, Request{Lease: req, Deadline: deadline},
		func(now wire.Instant, r Reply) { then(now, r.Lease, r.Err) })
}
