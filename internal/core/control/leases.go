package control

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/lease"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// lessor manages the cluster's leases while this replica leads the system shard. It
// answers a request once its changes are in the log, and revokes expired leases.
type lessor struct {
	lease.Lessor
	plane *Plane
	// term is the term that the fields below belong to, 0 while not leading.
	term    uint64
	loading loading
	// mode is the cluster's mode that the leases are adapted to.
	mode wire.Mode
	// batches are not proposed yet; proposed is the number of the last proposed batch.
	batches  []leaseBatch
	proposed uint64
	stall    stall
	// waiting are requests whose batch is not applied yet.
	waiting []leaseRequest
	// listers wait for the list of all leases. listed counts the IDs in lists since the last tick.
	listers []leaseRequest
	listed  int
	// ending has the leases that are being revoked, queue their order.
	ending   map[kv.LeaseID]*revocation
	queue    revocationQueue
	handover handover
	// firstFuture is the FirstFutureShard of firstFutureOf, which reads all shards.
	firstFuture   kv.ShardID
	firstFutureOf *placement.Map
}

type leaseBatch struct {
	number  uint64
	changes []replica.LeaseChange
}

// leaseRequest is answered once its batch is applied.
type leaseRequest struct {
	from  replica.Origin
	since wire.Instant
	req   *wire.Lease
	batch uint64
	// applied is true if an earlier batch of the request is applied.
	applied bool
	// last is the cluster's last revision, read after the request arrived; 0 if unknown
	// yet. For a request that needs no exact one, it is the last that was known at its arrival.
	last kv.Revision
	// granted gets the revision for a grant, which is read while its batch commits.
	granted *kv.Revision
	// proven is true if its batch is proposed after last was read. That it commits then proves
	// this replica's leadership.
	proven bool
}

// leaseRequestsMax bounds the waiting requests.
const leaseRequestsMax = 20_000

// run loads the leases when this replica starts to lead, drops them when it stops, and
// in between proposes changes and answers requests. It runs after runOracle, which sets
// the term.
func (l *lessor) run(now wire.Instant) {
	sys := l.plane.system()
	if sys == nil {
		return
	}
	if !l.plane.leading || l.term != l.plane.term {
		l.drop(sys)
	}
	if !l.plane.leading {
		return
	}
	if l.term != l.plane.term {
		l.lead(now, sys)
	}
	if l.isLoading() {
		return
	}
	l.adaptToMode(now, sys)
	l.propose(sys)
	l.runRevocations(now, sys)
	l.answerAll(now, sys)
	l.propose(sys)
	sys.Alarms().SetLeases(l.Stats().Held)
}

// isBusy reports whether run has something to do without another request.
func (l *lessor) isBusy() bool {
	return l.term != 0 && (l.HasChanges() || len(l.batches)+len(l.ending) > 0)
}

// drop ends a term. Waiting requests are sent to the new leader. A request that must
// not run twice gets an uncertain outcome if its entry was proposed, because the entry
// may still commit. During a leadership transfer nothing is proposed.
func (l *lessor) drop(sys *replica.Replica) {
	if l.term == 0 {
		return
	}
	l.term, l.loading = 0, loading{}
	sys.Alarms().SetLeases(0)
	for i := range l.waiting {
		e := &l.waiting[i]
		l.dropRequest(sys, e, e.applied || e.batch <= l.proposed)
	}
	for i := range l.listers {
		l.dropRequest(sys, &l.listers[i], false)
	}
	for _, e := range l.awaited() {
		for i := range e.waiting {
			l.dropRequest(sys, &e.waiting[i], true)
		}
		l.dropRequest(sys, &e.revoker, e.step != stepLogged || e.batch <= l.proposed)
	}
	l.batches, l.waiting, l.listers, l.ending, l.queue = nil, nil, nil, nil, revocationQueue{}
	l.handover, l.stall = handover{}, stall{}
}

// awaited returns the revocations for which clients wait, by ID.
func (l *lessor) awaited() (list []*revocation) {
	for _, e := range l.ending {
		if e.revoker.req != nil || len(e.waiting) > 0 {
			list = append(list, e)
		}
	}
	slices.SortFunc(list, func(a, b *revocation) int { return cmp.Compare(a.id, b.id) })
	return list
}

func (l *lessor) dropRequest(sys *replica.Replica, e *leaseRequest, proposed bool) {
	if e.req == nil {
		return
	}
	resp := wire.Response{Code: wire.CodeNotLeader, Leader: sys.Leader()}
	if e.req.Once() && proposed {
		resp = wire.Response{Code: wire.CodeUncertain, Text: kv.ErrUncertain.Error()}
	}
	l.plane.respond(e.from, resp)
}

// propose proposes all changes since the last call as one entry.
func (l *lessor) propose(sys *replica.Replica) {
	if number, changes := l.Take(); number != 0 {
		b := leaseBatch{number: number}
		for _, c := range changes {
			b.changes = append(b.changes, replica.LeaseChange(c))
		}
		l.batches = append(l.batches, b)
	}
	records := sys.LeaseRecords()
	for len(l.batches) > 0 && records.Propose(l.batches[0].number, l.batches[0].changes) {
		l.proposed, l.batches = l.batches[0].number, l.batches[1:]
	}
}

// serve serves a request about a lease.
func (l *lessor) serve(now wire.Instant, from replica.Origin, req *wire.Lease) {
	sys := l.plane.system()
	e := leaseRequest{from: from, since: now, req: req}
	switch {
	case sys == nil || !sys.Leading():
		l.plane.respond(from, notLeader(sys))
	case l.term == 0 || l.term != sys.Term() || l.isLoading():
		l.plane.respond(from, wire.Response{Code: wire.CodeRetry}) // not loaded yet
	case !mayChangeLease(sys.Mode(), req):
		l.plane.respond(from, wire.Response{Code: wire.CodeFenced})
	case l.mode != sys.Mode().Mode,
		// So the answer shows that all revocations have finished.
		req.Op == wire.LeaseList && l.mode == wire.ModeDraining && len(l.ending) > 0:
		l.plane.respond(from, wire.Response{Code: wire.CodeRetry})
	case req.Op == wire.LeaseRevoke && l.handover.isWanted(now):
		l.plane.respond(from, wire.Response{Code: wire.CodeRetry})
	case len(l.waiting)+len(l.listers) >= leaseRequestsMax:
		l.plane.respond(from, wire.Response{Code: wire.CodeTooManyRequests})
	case req.Op == wire.LeaseGrant:
		l.grant(now, sys, e)
	case req.Op == wire.LeaseList:
		if l.listers = append(l.listers, e); l.listed+l.Stats().Held <= listedMax {
			l.answerListers(now, sys)
		}
	case req.Op > wire.LeaseAttach:
		err := kv.Invalid("lease: the system shard does not know operation %d", req.Op)
		l.plane.respond(from, wire.Response{Code: wire.CodeOf(err), Text: err.Error()})
	default:
		l.serveHeld(now, sys, e)
	}
}

// listedMax bounds the IDs that are listed between two ticks: a million take 0.1 s. Further
// requests share one list at the next tick.
const listedMax = 50_000

func (l *lessor) answerListers(now wire.Instant, sys *replica.Replica) {
	listers := l.listers
	if l.listers = nil; len(listers) == 0 {
		return
	}
	l.plane.cfg.Wake()
	ids := l.IDs()
	l.listed += len(ids)
	for _, e := range listers {
		l.confirm(now, sys, e, &wire.LeaseResponse{IDs: ids})
	}
}

func (l *lessor) grant(now wire.Instant, sys *replica.Replica, e leaseRequest) {
	// A follower needs all leases of its source, as they are.
	least := l.plane.cfg.Timers.Settings().LeaseTTLMin()
	if !l.mode.Replays() && e.req.TTL < least {
		e.req = new(*e.req)
		e.req.TTL = least
	}
	quota := sys.Alarms()
	quota.SetLeases(l.Stats().Held)
	if !l.mode.Replays() && quota.Refuse(now, e.from, replica.LeaseBytes, l.plane.cfg.Output) {
		return
	}
	err := error(nil)
	if e.req.ID == 0 {
		err = kv.Invalid("lease id is 0, which means no lease")
	} else {
		e.batch, err = l.Grant(now, e.req.ID, e.req.TTL)
	}
	if err != nil {
		resp := &wire.Response{Code: wire.CodeOf(err), Text: err.Error()}
		sys.Confirm(now, e.from, resp, l.plane.cfg.Output)
		return
	}
	l.attachMirrored(sys, e.req.ID)
	l.activateAhead(now, sys, e.req.ID)
	granted := new(kv.Revision)
	l.plane.source().date(now, func(_ wire.Instant, last kv.Revision) {
		*granted = max(last, l.knownRevision())
		l.plane.cfg.Wake()
	})
	e.granted = granted
	l.waiting = append(l.waiting, e)
}

// activateAhead activates a new lease in the only data shard while the grant commits, so that its
// first put need not. If that fails, the put does it.
func (l *lessor) activateAhead(now wire.Instant, sys *replica.Replica, id kv.LeaseID) {
	only := l.plane.appliedMap(sys).Oracle()
	if only == kv.SystemShard || l.mode != wire.ModePrimary {
		return
	}
	l.plane.cfg.Lease(now, only, &wire.Lease{Op: wire.LeaseActivate, ID: id, Early: true},
		l.deadline(now), func(wire.Instant, *wire.LeaseResponse, error) {})
}

// knownRevision returns the last revision that this worker knows without asking.
func (l *lessor) knownRevision() kv.Revision {
	return max(l.plane.LastServed(), l.plane.cfg.Allocated(), kv.FirstRevision)
}

// serveHeld serves a request about a lease that should exist.
func (l *lessor) serveHeld(now wire.Instant, sys *replica.Replica, e leaseRequest) {
	l.noteOutage(now)
	id := e.req.ID
	if e.req.Op == wire.LeaseAttach && e.req.GrantID != 0 && l.ending[id] == nil {
		l.Adopt(now, id, e.req.GrantID)
		l.Attach(id, e.req.Shard, l.firstFutureShard(sys))
	}
	switch state := l.State(now, id); {
	case l.awaitEnd(now, sys, state, e):
	case e.req.Op == wire.LeaseRevoke:
		l.hurry(l.revoke(now, id)).revoker = e
	default:
		switch e.req.Op {
		case wire.LeaseKeepAlive:
			e.batch = l.Renew(now, id)
		case wire.LeaseAttach:
			e.batch = l.Attach(id, e.req.Shard, l.firstFutureShard(sys))
		default:
			_, e.batch = l.Lease(now, id)
		}
		if e.req.Early || e.req.Op == wire.LeaseAttach {
			e.last, e.proven = l.knownRevision(), e.batch > l.proposed
		}
		if !l.answer(now, sys, &e) {
			l.waiting = append(l.waiting, e)
		}
	}
}

// firstFutureShard returns the lowest ID of a shard that a later map may add.
func (l *lessor) firstFutureShard(sys *replica.Replica) kv.ShardID {
	if m := l.plane.appliedMap(sys); m != l.firstFutureOf {
		l.firstFuture, l.firstFutureOf = m.FirstFutureShard(), m
	}
	return l.firstFuture
}

// awaitEnd handles a request whose lease is not alive. If the lease is being revoked,
// it answers the request after that.
func (l *lessor) awaitEnd(
	now wire.Instant, sys *replica.Replica, state lease.State, e leaseRequest,
) bool {
	switch {
	case state == lease.Ending || l.ending[e.req.ID] != nil:
		l.await(now, l.revoke(now, e.req.ID), e)
	case state == lease.Unknown:
		l.refuse(now, sys, e)
	default:
		return false
	}
	return true
}

// answerAll answers the requests whose batches are applied.
func (l *lessor) answerAll(now wire.Instant, sys *replica.Replica) {
	list := l.waiting
	l.waiting = nil
	for i := range list {
		if !l.answer(now, sys, &list[i]) {
			l.waiting = append(l.waiting, list[i])
		}
	}
}

// answer answers a request if its batch is applied, and reports whether it did.
func (l *lessor) answer(now wire.Instant, sys *replica.Replica, e *leaseRequest) bool {
	id := e.req.ID
	if e.batch > sys.LeaseRecords().Batch() {
		return false
	}
	granted, state := e.req.Op == wire.LeaseGrant, l.State(now, id)
	if !granted && l.awaitEnd(now, sys, state, *e) {
		return true
	}
	if (granted || e.req.Op == wire.LeaseKeepAlive) && state == lease.Alive {
		e.applied = true
		if e.batch = l.Extend(now, id); e.batch > sys.LeaseRecords().Batch() {
			return false
		}
	}
	if granted { // it may be revoked by now
		if *e.granted == 0 {
			return false
		}
		ttl := max(e.req.TTL, kv.LeaseTTLMin)
		l.respond(now, *e, &wire.LeaseResponse{
			Lease: kv.Lease{ID: id, TTL: ttl, Granted: ttl, Revision: *e.granted},
		})
		return true
	}
	described, _ := l.Lease(now, id)
	resp := &wire.LeaseResponse{Lease: described, GrantID: l.GrantID(id)}
	if e.req.Op == wire.LeaseTimeToLive { // which may ask them for the keys
		resp.Shards = l.shardsOf(id)
	}
	l.confirm(now, sys, *e, resp)
	return true
}

// confirm answers after this replica has confirmed that it still leads.
func (l *lessor) confirm(
	now wire.Instant, sys *replica.Replica, e leaseRequest, resp *wire.LeaseResponse,
) {
	term := l.term
	resp.Lease.Revision = max(resp.Lease.Revision, e.last)
	l.date(now, resp, func(dated wire.Instant) {
		switch {
		case l.term != term || !sys.Leading():
			l.dropRequest(sys, &e, true)
		case dated > now && e.req.Op != wire.LeaseList:
			// Time has passed, and the lease may have less time left than in resp.
			e.last = max(resp.Lease.Revision, kv.FirstRevision)
			if !l.answer(dated, sys, &e) {
				l.waiting = append(l.waiting, e)
			}
		case e.proven:
			l.plane.respond(e.from, wire.Response{Lease: resp})
		default:
			sys.Confirm(dated, e.from, &wire.Response{Lease: resp}, l.plane.cfg.Output)
		}
	})
}

// respond answers without confirming leadership: the change is committed, whichever
// node leads now.
func (l *lessor) respond(now wire.Instant, e leaseRequest, resp *wire.LeaseResponse) {
	l.date(now, resp, func(wire.Instant) {
		l.plane.respond(e.from, wire.Response{Lease: resp})
	})
}

// date sets the revision of an answer without one, then calls done. If the oracle is on
// another node and does not answer, the last known revision is used, so that leases
// work without it.
func (l *lessor) date(
	now wire.Instant, resp *wire.LeaseResponse, done func(now wire.Instant),
) {
	if resp.Lease.Revision != 0 {
		done(now)
		return
	}
	l.plane.source().date(now, func(now wire.Instant, last kv.Revision) {
		resp.Lease.Revision = max(last, l.plane.cfg.Allocated())
		done(now)
	})
}

// refuse answers that the lease does not exist.
func (l *lessor) refuse(now wire.Instant, sys *replica.Replica, e leaseRequest) {
	text := fmt.Sprintf("%v: %d", kv.ErrLeaseNotFound, e.req.ID)
	resp := &wire.Response{Code: wire.CodeLeaseNotFound, Text: text}
	sys.Confirm(now, e.from, resp, l.plane.cfg.Output)
}

// tick revokes expired leases, and lists all.
func (l *lessor) tick(now wire.Instant) {
	sys := l.plane.system()
	if sys == nil || l.term == 0 || l.isLoading() || !sys.Leading() {
		return
	}
	l.adaptToMode(now, sys)
	l.noteOutage(now)
	l.noteStall(now, sys)
	for _, id := range l.Advance(now, sys.LeaseRecords().Batch()) {
		l.revoke(now, id)
	}
	l.answerListers(now, sys)
	l.listed = 0
}
