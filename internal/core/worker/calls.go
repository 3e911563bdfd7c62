package worker

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/txn"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// call is a client request that is not answered yet.
type call struct {
	req Request
	// router is that of its tenant.
	router     *calls
	shardCalls []*shardCall
	// mapVersion is that of the shard map by which it was last routed.
	mapVersion uint64
	// at is the revision from the oracle at which a range is read; 0 if the shard chooses one.
	at   kv.Revision
	done bool
	// then takes the reply to the worker's own request; nil for a client's.
	then func(wire.Instant, Reply)
	// lease is the system shard's answer, while shards are asked for the lease's keys.
	// leaseBytes is the size of those that have come.
	lease      *wire.LeaseResponse
	leaseBytes int
	// retryAt is when the call is routed again, 0 if it is running.
	retryAt wire.Instant
	// coordinator runs a transaction over several shards.
	coordinator *txnCoordinator
	// sequenced means that the transaction joins this worker's batches. batch is the one it is in.
	sequenced bool
	batch     *batch
	// deposits are those of its wire.Sequence. Only a batch can run a transaction that has any.
	deposits []wire.TxnID
	// scan reads a range over several shards.
	scan *multiShardScan
	// ownAccount backs req.account, unless the call shares another's.
	ownAccount stopwatch.Account
}

// calls routes the calls of one tenant.
type calls struct {
	*allCalls
	tenant kv.ShardID
	// view is the shard map as the tenant sees it.
	view *placement.Map
	// changes are those of the catalog that concern the tenant, by the same map.
	changes tenancy.Changes
}

// allCalls has the unanswered requests of clients and of the worker itself. They send
// requests to shards, and do not use the replicas here.
type allCalls struct {
	cfg *Config
	rpc *shardrpc.Client
	// revisions asks the oracle for revisions.
	revisions *Revisions
	replicas  *Replicas
	system    *systemMonitor
	sequencer sequencer
	// list has the calls in the order of their arrival. Answered ones are removed by
	// the next tick.
	list []*call
	live int
	// coordinated counts the transactions over several shards, coordinatedAgain their
	// retries.
	coordinated, coordinatedAgain int64
	// bestEffort counts the pending best-effort requests.
	bestEffort int
	// replies are for clients, own for the worker itself.
	replies []Reply
	own     []ownReply
}

// shards returns the tenant's current shard map.
func (cs *calls) shards() *placement.Map {
	if m := cs.rpc.Map(); cs.view == nil || m.NewerThan(cs.view) {
		cs.view, cs.changes = m.Of(cs.tenant), tenancy.ChangesOf(m, cs.tenant)
	}
	return cs.view
}

// floor returns a compaction floor that the tenant's shards may not know yet.
func (cs *calls) floor() kv.Revision {
	if cs.tenant != kv.DefaultTenant {
		return 0
	}
	return cs.revisions.compacted
}

// firstID returns the first request id of a worker that starts at now. Answers to
// requests from before a restart may still arrive, and must not match a new request:
// each start uses its own part of 2^55 ids.
func firstID(now wire.Instant) uint64 { return scramble(uint64(now)) >> 9 }

// scramble stands in for a random number (a step of splitmix64).
func scramble(z uint64) uint64 {
	z += 0x9e3779b97f4a7c15
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

func (cs *calls) begin(now wire.Instant, c *call) {
	if c.req.account == nil {
		c.req.account = cs.cfg.Clock.Open(&c.ownAccount)
	}
	c.router = cs
	cs.live++
	cs.list = append(cs.list, c)
	cs.route(now, c)
}

// route sends a call to its shards, for the first time or again.
func (cs *calls) route(now wire.Instant, c *call) {
	switch req := &c.req; {
	case !cs.useMap(c):
	case cs.tenant.IsTenant() && cs.rpc.Shard(cs.tenant) == nil: // tick ends it if it was removed
		cs.rpc.RefreshMap(now)
		cs.restart(c, now+retryMin)
	case req.Txn != nil:
		cs.routeTxn(now, c)
	case req.Versions != nil:
		cs.routeVersions(now, c)
	case req.Compact != nil:
		cs.startMaintenance(now, c, wire.Maintenance{Compact: req.Compact})
	case req.BumpTo != 0:
		bump := &wire.OracleRequest{BumpTo: req.BumpTo}
		cs.askShard(now, c, cs.shards().Oracle(), wire.Request{Oracle: bump})
	case req.Follow != nil:
		follow := wire.Request{Maintenance: wire.Maintenance{Follow: req.Follow}}
		cs.askShard(now, c, FollowShard(cs.shards(), req.Follow), follow)
	case req.Fence != nil:
		fence := wire.Request{Maintenance: wire.Maintenance{Fence: req.Fence}}
		cs.askShard(now, c, req.FenceShard, fence)
	case req.Alarm != nil:
		cs.startMaintenance(now, c, wire.Maintenance{Alarm: req.Alarm})
	case req.Record != nil:
		cs.startMaintenance(now, c, wire.Maintenance{Record: req.Record})
	case req.Map != nil:
		cs.startMaintenance(now, c, wire.Maintenance{Map: req.Map})
	case req.Lease != nil:
		cs.askShard(now, c, c.req.LeaseShard, wire.Request{Lease: req.Lease})
	default:
		cs.routeRange(now, c)
	}
}

// routeTxn sends a transaction to the shard that has its keys. If there are several,
// this worker coordinates it.
func (cs *calls) routeTxn(now wire.Instant, c *call) {
	if c.coordinator != nil {
		c.coordinator.start(now)
		return
	}
	if c.req.Clears {
		cs.coordinate(c).clearRange(now)
		return
	}
	var shard *placement.Shard
	for _, span := range mvcc.Spans(c.req.Txn) {
		over := cs.shards().Overlapping(span)
		if len(over) == 0 {
			continue // an empty range lies in any shard
		}
		if shard == nil {
			shard = &over[0]
		}
		if last := &over[len(over)-1]; len(over) > 1 || last.ID != shard.ID {
			cs.coordinate(c).start(now)
			return
		}
	}
	if shard == nil {
		shard = &cs.shards().Shards[0]
	}
	cs.askShard(now, c, shard.ID, wire.Request{Txn: c.req.Txn})
}

// coordinate returns the coordinator of a transaction over several shards. It creates
// it if there is none.
func (cs *calls) coordinate(c *call) *txnCoordinator {
	if c.coordinator == nil {
		c.coordinator = &txnCoordinator{calls: cs, call: c}
		if c.then == nil || c.sequenced {
			c.coordinator.cost = txn.CostOf(c.req.Txn, 0)
		}
		if !c.sequenced { // or its sender has counted it
			cs.coordinated++
		}
	}
	return c.coordinator
}

// cancel drops a request: see Worker.Cancel.
func (cs *calls) cancel(now wire.Instant, id uint64) {
	for _, c := range cs.list {
		tc := c.coordinator
		if c.req.ID == id && c.then == nil {
			c.req.CountDeadline = 0 // counting may not have begun
		}
		if c.req.ID == id && c.then == nil && !c.done && tc != nil && tc.clears && !tc.committing {
			tc.releaseLocks(now)
			cs.finish(c, Reply{Err: kv.ErrTimeout})
		}
	}
}

// finish answers a call, once.
func (cs *calls) finish(c *call, r Reply) {
	if c.done {
		return
	}
	c.done = true
	cs.live--
	r.Timing = c.timing()
	cs.cancelShardCalls(c)
	cs.reply(c, r)
}

func (cs *calls) reply(c *call, r Reply) {
	if c.then != nil {
		cs.own = append(cs.own, ownReply{c.then, r})
		return
	}
	r.ID = c.req.ID
	cs.replies = append(cs.replies, r)
}

// tick ends the calls past their deadline, and routes calls again that are due for a
// retry.
func (cs *calls) tick(now wire.Instant) {
	list := cs.list
	cs.list = nil
	var left []*call
	for _, c := range list {
		switch {
		case c.done:
			continue
		case cs.rpc.Map().HasRemoved(c.router.tenant):
			cs.finish(c, Reply{Err: c.removed()})
			continue
		case now >= c.req.Deadline:
			if tc := c.coordinator; tc != nil && !tc.committing {
				tc.releaseLocks(now)
			}
			cs.finish(c, Reply{Err: c.expired()})
			continue
		}
		if c.retryAt != 0 && now >= c.retryAt {
			c.retryAt = 0
			c.router.route(now, c)
		}
		if c.coordinator != nil {
			c.coordinator.heartbeat(now)
		}
		left = append(left, c)
	}
	cs.list = append(left, cs.list...)
}

// removed returns the error of a call whose tenant was removed.
func (c *call) removed() error {
	if errors.Is(c.expired(), kv.ErrUncertain) {
		return fmt.Errorf("%w: %w", kv.ErrUncertain, kv.ErrTenantNotFound)
	}
	return kv.ErrTenantNotFound
}

// expired returns the error of a call that is past its deadline.
func (c *call) expired() error {
	waitsFor := c
	if c.batch != nil {
		if try := c.batch.try; try != nil && try.Writes() {
			return fmt.Errorf("%w: it was not committed in time", kv.ErrUncertain)
		}
		waitsFor = c.batch.call
	}
	for _, sc := range waitsFor.shardCalls {
		switch {
		case sc.done:
		case sc.Request.Decide != nil && c.batch == nil && c.coordinator.try.Writes():
			return fmt.Errorf("%w: shard %v, which decides, did not answer in time",
				kv.ErrUncertain, sc.Shard)
		case sc.Uncertain():
			return fmt.Errorf("%w: shard %v did not answer in time", kv.ErrUncertain, sc.Shard)
		case sc.Leaderless():
			return kv.Because(kv.ErrNoLeader, "shard %d has no leader, because too few of its "+
				"nodes are up; see miruvor status", uint32(sc.Shard))
		}
	}
	return kv.ErrTimeout
}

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
