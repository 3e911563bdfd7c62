package worker

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/replica"
	"github.com/miruvor/miruvor/internal/wire"
)

// leaseDone continues a lease request. If the client wants the lease's keys, it asks
// the shards that may have some.
func (cs *calls) leaseDone(now wire.Instant, sc *shardCall, resp *wire.LeaseResponse) {
	c := sc.call
	switch {
	case resp == nil:
		cs.finish(c, Reply{Err: fmt.Errorf("%w: an answer without a lease", kv.ErrUncertain)})
	case c.lease == nil && c.req.LeaseKeys && len(resp.Shards) > 0:
		c.lease, c.leaseBytes = resp, 0
		for _, shard := range resp.Shards {
			ask := &wire.Lease{Op: wire.LeaseKeys, ID: c.req.Lease.ID}
			if s := cs.rpc.Shard(shard); s != nil {
				ask.Splits = s.Splits
			}
			cs.askShard(now, c, shard, wire.Request{Lease: ask})
		}
	case c.lease == nil:
		cs.finish(c, Reply{Lease: resp})
	default:
		cs.takeLeaseKeys(now, sc, resp)
	}
}

// leaseAnswersMax full answers of shards bound the keys of a lease that are listed.
const leaseAnswersMax = 8

// takeLeaseKeys takes a shard's answer with keys of a lease, and asks it for more if it has
// any. After the last answer it finishes the call.
func (cs *calls) takeLeaseKeys(now wire.Instant, sc *shardCall, resp *wire.LeaseResponse) {
	c, ask, keys := sc.call, *sc.Request.Lease, resp.Lease.Keys
	if len(keys) > 0 && bytes.Compare(keys[0], ask.From) < 0 {
		cs.finish(c, Reply{Err: kv.Because(kv.ErrTooLarge, "lease %d has more keys than a node "+
			"with an earlier version of Miruvor can list", int64(ask.ID))})
		return
	}
	for _, key := range keys {
		c.leaseBytes += len(key)
	}
	if most := leaseAnswersMax * cs.cfg.Bounds.AnswerBytesMax; c.leaseBytes > most {
		cs.finish(c, Reply{Err: kv.Because(kv.ErrTooLarge,
			"lease %d has more than %d bytes of keys, too many to list", int64(ask.ID), most)})
		return
	}
	all := &c.lease.Lease
	all.Keys = append(all.Keys, keys...)
	if resp.More && len(keys) > 0 {
		ask.From = kv.PointRange(keys[len(keys)-1]).End
		cs.askShard(now, c, sc.Shard, wire.Request{Lease: &ask})
	}
	if slices.ContainsFunc(c.shardCalls, func(sc *shardCall) bool { return !sc.done }) {
		return
	}
	slices.SortFunc(all.Keys, bytes.Compare)
	all.Keys = slices.CompactFunc(all.Keys, bytes.Equal) // shards may have merged meanwhile
	cs.finish(c, Reply{Lease: c.lease})
}

// leaseInactive activates a lease that a shard does not know yet, then repeats the
// request. If the lease is being revoked, it waits for the end of that.
func (cs *calls) leaseInactive(now wire.Instant, sc *shardCall, resp *wire.Response) {
	if resp.Lease == nil {
		cs.finish(sc.call, Reply{Err: resp.Err()})
		return
	}
	id := resp.Lease.Lease.ID
	cs.activate(now, sc.Shard, id, sc.call.req.Deadline, func(now wire.Instant, err error) {
		switch {
		case sc.call.done:
		case err == nil:
			cs.rpc.DoByMap(now, &sc.Call, sc.call.mapVersion)
		case errors.Is(err, kv.ErrLeaseNotFound) && !namesLease(sc.Request.Txn, id):
			// The put keeps the lease of a key, and both are gone.
			cs.rpc.Retry(now, &sc.Call)
		default:
			cs.finish(sc.call, Reply{Err: err})
		}
	})
}

// activate makes a shard accept keys attached to a lease. It returns no error if the
// shard was merged into another one meanwhile: the caller's next request is refused,
// and routed again.
func (cs *calls) activate(
	now wire.Instant, shard kv.ShardID, id kv.LeaseID, deadline wire.Instant,
	then func(now wire.Instant, err error),
) {
	req := Request{Lease: &wire.Lease{Op: wire.LeaseActivate, ID: id}, Deadline: deadline}
	cs.submitOwn(now, shard, req, func(now wire.Instant, r Reply) {
		if cs.shards().MergedShard(shard) != nil {
			r.Err = nil
		}
		then(now, r.Err)
	})
}

// namesLease reports whether a put in a transaction names a lease.
func namesLease(req *kv.TxnRequest, id kv.LeaseID) bool {
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for i := range ops {
			put, txn := ops[i].Put, ops[i].Txn
			if put != nil && put.Lease == id || txn != nil && namesLease(txn, id) {
				return true
			}
		}
	}
	return false
}

// attachTimeout is how long a shard's leader waits for the system shard.
const attachTimeout = 4 * readTimeout

// attachLease attaches a shard to a lease, for the shard's leader.
func (cs *calls) attachLease(
	now wire.Instant, at replica.Attach, then func(wire.Instant, *wire.Response),
) {
	req := Request{
		Lease:    &wire.Lease{Op: wire.LeaseAttach, ID: at.ID, Shard: at.Shard},
		Deadline: now + attachTimeout,
	}
	cs.submitOwn(now, kv.SystemShard, req, func(now wire.Instant, r Reply) {
		switch {
		case errors.Is(r.Err, kv.ErrLeaseNotFound):
			then(now, &wire.Response{Code: wire.CodeLeaseNotFound, Text: r.Err.Error()})
		case r.Err != nil:
			then(now, &wire.Response{Code: wire.CodeRetry})
		default:
			then(now, &wire.Response{Lease: r.Lease})
		}
	})
}
