package worker

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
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
			ask := &wire.Lease{
				Op: wire.LeaseKeys, ID: c.req.Lease.ID, BytesMax: c.req.Lease.BytesMax,
			}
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
	for _, key := range keys {
		c.leaseBytes += len(key)
	}
	most := mvcc.LowerBound(leaseAnswersMax*cs.cfg.Bounds.AnswerBytesMax, ask.BytesMax)
	if c.leaseBytes > most {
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
	if sc.inactiveLeases++; sc.inactiveLeases == 2 { // mostly only one is new
		cs.activateOthers(now, sc, id)
	}
	cs.activate(now, sc.Shard, id, sc.call, func(now wire.Instant, err error) {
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
	now wire.Instant, shard kv.ShardID, id kv.LeaseID, c *call,
	then func(now wire.Instant, err error),
) {
	req := Request{
		Lease:    &wire.Lease{Op: wire.LeaseActivate, ID: id, Early: c.coordinator == nil},
		Deadline: c.req.Deadline, account: c.req.account,
	}
	cs.submitOwn(now, shard, req, func(now wire.Instant, r Reply) {
		if cs.shards().MergedShard(shard) != nil {
			r.Err = nil
		}
		if c.req.Routed == 0 || !errors.Is(r.Err, kv.ErrLeaseNotFound) {
			then(now, r.Err)
			return
		}
		// A deposed leader lets a request pass the fence, and another tenant may have the lease.
		req.Lease, req.Routed = &wire.Lease{Op: wire.LeaseTimeToLive, ID: id}, c.req.Routed
		cs.submitOwn(now, kv.SystemShard, req, func(now wire.Instant, r Reply) { then(now, r.Err) })
	})
}

// activateOthers activates the leases of a transaction beside one. The shard names one inactive
// lease at a time, and hundreds may be new. Nobody waits for the answers: only the error of a put
// that runs counts, and a lease may be being revoked.
func (cs *calls) activateOthers(now wire.Instant, sc *shardCall, but kv.LeaseID) {
	leases := appendLeases(nil, sc.Request.Txn)
	slices.Sort(leases)
	for _, id := range slices.Compact(leases) {
		if id != but {
			cs.activate(now, sc.Shard, id, sc.call, func(wire.Instant, error) {})
		}
	}
}

// namesLease reports whether a put in a transaction names a lease.
func namesLease(req *kv.TxnRequest, id kv.LeaseID) bool {
	return slices.Contains(appendLeases(nil, req), id)
}

// appendLeases appends the lease of each put that names one, in any branch.
func appendLeases(to []kv.LeaseID, req *kv.TxnRequest) []kv.LeaseID {
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for _, op := range ops {
			switch {
			case op.Put != nil && op.Put.Lease != 0:
				to = append(to, op.Put.Lease)
			case op.Txn != nil:
				to = appendLeases(to, op.Txn)
			}
		}
	}
	return to
}

// attachTimeout is how long a shard's leader waits for the system shard.
const attachTimeout = 4 * timing.Commit

// attachLease attaches a shard to a lease, for the shard's leader.
func (cs *calls) attachLease(
	now wire.Instant, at replica.Attach, then func(wire.Instant, *wire.Response),
) {
	req := Request{
		Lease:    &wire.Lease{Op: wire.LeaseAttach, ID: at.ID, Shard: at.Shard},
		Deadline: now + cs.cfg.Timing.Of(attachTimeout),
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
