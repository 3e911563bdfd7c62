package worker

import (
	"cmp"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/readplan"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// shardCall is a request to one shard on behalf of a call.
type shardCall struct {
	shardrpc.Call
	call *call
	// done means that the shard answered with success.
	done bool
	// inactiveLeases counts its answers that a lease is not active.
	inactiveLeases int
}

// askShard sends a request of a call to a shard. kv.SystemShard stands for that of the tenant.
func (cs *calls) askShard(
	now wire.Instant, c *call, shard kv.ShardID, req wire.Request,
) *shardCall {
	if shard = cmp.Or(shard, cs.tenant); c.meetsFence(shard, &req) {
		req.MapVersion = c.mapVersion
	}
	sc := &shardCall{
		call: c, Call: shardrpc.Call{Shard: shard, Request: req, Policy: cs.policy(c, &req)},
	}
	sc.Account = c.req.account
	sc.Done = func(now wire.Instant, resp *wire.Response) { cs.shardAnswered(now, sc, resp) }
	c.shardCalls = append(c.shardCalls, sc)
	cs.rpc.DoByMap(now, &sc.Call, c.mapVersion)
	return sc
}

// policy returns how a request may be retried. Long ranges get longer timeouts, since
// early retries would slow all of them down.
func (cs *calls) policy(c *call, req *wire.Request) shardrpc.Policy {
	p := shardrpc.Policy{
		Once: writes(req), Timeout: readTimeout,
		Queued: req.Prepare != nil && req.Prepare.Wait,
	}
	if req.Range != nil || req.MultiRead != nil || req.Txn != nil || req.Versions != nil {
		p.TimeoutMax = readTimeoutMax
	}
	if req.Decide != nil {
		p.Timeout += timing.Timeout(req.TransferTime())
	}
	if req.Deposit != nil || req.Prepare != nil && c.req.DirectBytes > 0 {
		p.Timeout += timing.Timeout(req.TransferTime())
		p.TimeoutMax = readTimeoutMax
	}
	if req.Range != nil {
		plan := c.req.ReadPlan(cs.shards())
		p.AnyReplica, p.Near = plan == readplan.Local, plan.OnFollower()
	}
	if req.Follow != nil {
		// A replay is too large to repeat just because it is slow.
		p.Once = req.Follow.Stores() || req.Follow.Op == wire.FollowGetStaged
		p.AnyReplica = req.Follow.Op == wire.FollowAwaitEpoch
	}
	return p
}

// writes reports whether repeating a request could have a second effect.
func writes(req *wire.Request) bool {
	return req.Compact != nil || req.Lease.Once() || req.Alarm.Once() || req.Sequence != nil ||
		req.Record.Once() || req.Map.Once() || req.Txn != nil && !mvcc.ReadOnly(req.Txn)
}

// cancelShardCalls drops all shard calls of a call.
func (cs *calls) cancelShardCalls(c *call) {
	for _, sc := range c.shardCalls {
		cs.rpc.Cancel(&sc.Call)
	}
	c.shardCalls = nil
}

func (cs *calls) shardAnswered(now wire.Instant, sc *shardCall, resp *wire.Response) {
	switch code := resp.Code; {
	case sc.Request.Sequence != nil:
		sc.call.coordinator.sequencerAnswered(now, resp)
	case sc.Request.Fence != nil: // the caller knows which shards to ask after a split or a merge
		cs.finish(sc.call, Reply{Err: resp.Err()})
	case sc.Request.Resolve != nil:
		cs.silentAnswered(now, sc, code)
	case code == wire.CodeOK:
		sc.done = true
		cs.shardSucceeded(now, sc, resp)
	case code == wire.CodeWrongShard:
		cs.routeAgain(now, sc)
	case code == wire.CodeLeaseInactive:
		cs.leaseInactive(now, sc, resp)
	case code == wire.CodeManyKeys:
		cs.coordinate(sc.call).clearRange(now)
	default:
		cs.shardRefused(now, sc, resp)
	}
}

func (cs *calls) shardRefused(now wire.Instant, sc *shardCall, resp *wire.Response) {
	switch {
	case sc.call.coordinator != nil:
		sc.call.coordinator.shardRefused(now, sc, resp)
	case cs.readOnLeaders(now, sc, resp), cs.rereadCompacted(now, sc, resp):
	default:
		cs.finish(sc.call, Reply{Err: resp.Err()})
	}
}

// routeAgain routes a whole call again by the current shard map, after a shard answered
// that it does not have all of the keys. Only a commit request stays with the
// transaction's primary shard.
func (cs *calls) routeAgain(now wire.Instant, sc *shardCall) {
	switch c := sc.call; {
	case sc.Request.Decide != nil && c.coordinator.rev == 0 &&
		cs.shards().Oracle() == kv.SystemShard:
		// The shard was the single data shard, and no longer assigns revisions itself.
		c.coordinator.askRevision(1, c.coordinator.commit)
	case c.req.Lease != nil && c.req.LeaseShard != kv.SystemShard:
		// The caller must ask the new shards too.
		cs.finish(c, Reply{Err: (&wire.Response{Code: wire.CodeWrongShard}).Err()})
	case sc.Request.Decide != nil:
		sc.Shard = cs.shards().Successor(sc.Shard)
		cs.rpc.Retry(now, &sc.Call)
	case c.coordinator != nil && c.coordinator.batch != nil:
		if c.mapVersion == cs.shards().Version() { // its merge may wait for a shard that is down
			cs.sequencer.silent[sc.Shard] = c.coordinator.try.ID
		}
		c.coordinator.abort(now, errRegroup)
	case c.coordinator != nil:
		c.coordinator.tryAgain(now)
	default:
		cs.restart(c, 0)
		cs.route(now, c)
	}
}

// restart drops a call's results so far, and routes it again at a given time.
func (cs *calls) restart(c *call, at wire.Instant) {
	cs.cancelShardCalls(c)
	c.scan, c.at, c.lease, c.retryAt = nil, 0, nil, at
}

// shardSucceeded continues a call with the result of a shard call.
func (cs *calls) shardSucceeded(now wire.Instant, sc *shardCall, resp *wire.Response) {
	c := sc.call
	switch {
	case sc.Request.Deposit != nil:
		c.coordinator.forwardOnceDeposited(now)
	case c.coordinator != nil:
		c.coordinator.shardPrepared(now, sc, resp)
	case sc.Request.Txn != nil:
		cs.finish(c, Reply{Txn: resp.Txn})
	case sc.Request.Lease != nil:
		cs.leaseDone(now, sc, resp.Lease)
	case sc.Request.Versions != nil:
		cs.finish(c, Reply{Versions: resp.Versions})
	case sc.Request.Compact != nil:
		cs.finish(c, Reply{Compacted: resp.Compacted})
	case sc.Request.Oracle != nil:
		cs.bumpDone(c, resp)
	case sc.Request.Follow != nil:
		cs.finish(c, Reply{Followed: resp.Followed})
	case sc.Request.Alarm != nil:
		cs.alarmDone(now, c, resp.Alarms)
	case sc.Request.Record != nil:
		cs.finish(c, Reply{Record: resp.Record})
	case sc.Request.Map != nil:
		cs.mapReplaced(now, c, resp.Map)
	case c.scan != nil:
		cs.takePart(now, c, sc, resp.Range)
	default:
		cs.finish(c, Reply{Range: resp.Range})
	}
}

const (
	// bestEffortLifetime is how long a best-effort request is repeated.
	bestEffortLifetime = readTimeout
	// bestEffortMax bounds the pending best-effort requests; more are dropped.
	bestEffortMax = 100_000
)

// sendBestEffort sends a request that may get lost: a replica repeats its requests to
// other shards, and a shard whose locks were not released asks the primary shard.
func (cs *calls) sendBestEffort(now wire.Instant, ask *replica.Ask) {
	cs.askBestEffort(now, ask, func(_ wire.Instant, resp *wire.Response) {
		cs.replicas.receiveAnswer(ask, resp)
	})
}

// askBestEffort is sendBestEffort for a caller that takes the answer, if one comes.
func (cs *calls) askBestEffort(
	now wire.Instant, ask *replica.Ask, answered func(wire.Instant, *wire.Response),
) {
	if cs.bestEffort >= bestEffortMax || cs.answerForMerged(ask) {
		return
	}
	cs.bestEffort++
	lifetime := bestEffortLifetime + timing.Timeout(ask.Request.TransferTime())
	cs.rpc.Do(now, &shardrpc.Call{
		Shard: cs.shards().Successor(ask.Shard), Request: ask.Request,
		Policy: shardrpc.Policy{Lifetime: lifetime},
		Done: func(now wire.Instant, resp *wire.Response) {
			cs.bestEffort--
			answered(now, resp)
		},
	})
}

// answerForMerged answers a replica's request to a merged shard, and reports whether it
// did. Before a shard gives its keys, it has applied the outcomes of all its
// transactions.
func (cs *calls) answerForMerged(ask *replica.Ask) bool {
	if ask.Request.Resolve == nil || cs.shards().MergedShard(ask.Shard) == nil {
		return false
	}
	cs.replicas.receiveAnswer(ask, &wire.Response{Outcome: &wire.Outcome{}})
	return true
}
