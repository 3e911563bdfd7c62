package control

import (
	"github.com/miruvor/miruvor/internal/core/oracle"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// revisionSource is the source of the cluster's revisions: the oracle on the leader of
// the system shard, or the log of a single data shard (docs/decisions/0014). If neither
// is on this node, it sends requests for revisions.
type revisionSource interface {
	// serve answers a request to a replica here.
	serve(now wire.Instant, from replica.Origin, r *replica.Replica, req *wire.OracleRequest)
	// allocated returns a revision that is assigned, or 0. Another leader may have assigned
	// later ones, but none will assign it or an earlier one.
	allocated() kv.Revision
	// lastFor returns the last revision for a compaction, read after the compaction was
	// queued; false if it is unknown yet.
	lastFor(j *compactJob) (kv.Revision, bool)
	// date calls then with the last revision, or 0 if there is no answer.
	date(now wire.Instant, then func(now wire.Instant, last kv.Revision))
	// release prepares for a transfer of the system shard's leadership, and reports
	// whether it may begin.
	release(now wire.Instant) bool
	load() OracleLoad
}

// source returns the current source.
func (p *Plane) source() revisionSource {
	switch p.cfg.Map().Oracle() {
	case kv.SystemShard:
		return sharedOracle{p}
	case p.cfg.Tenant:
		return tenantLog{shardLog{p}}
	}
	return shardLog{p}
}

// sharedOracle is the oracle of this plane. It assigns revisions while this node leads
// the system shard.
type sharedOracle struct{ *Plane }

func (p sharedOracle) serve(
	now wire.Instant, from replica.Origin, r *replica.Replica, req *wire.OracleRequest,
) {
	switch {
	case r.Shard() != kv.SystemShard:
		p.respond(from, wire.Response{Code: wire.CodeWrongShard})
	case !r.Leading():
		p.respond(from, notLeader(r))
	case req.Count > takeMax || len(p.requests) >= revisionRequestsMax:
		p.respond(from, wire.Response{Code: wire.CodeTooManyRequests})
	default:
		p.requests = append(p.requests,
			revisionRequest{from: from, OracleRequest: *req, since: now})
	}
}

func (p sharedOracle) allocated() kv.Revision {
	if p.system() == nil || !p.oracle.Serving() {
		return 0
	}
	return p.oracle.Last()
}

func (p sharedOracle) lastFor(*compactJob) (kv.Revision, bool) {
	return p.oracle.Last(), p.oracle.Serving()
}

func (p sharedOracle) date(now wire.Instant, then func(wire.Instant, kv.Revision)) {
	then(now, p.oracle.Last())
}

// release stops the oracle and proposes its last assigned revision as the mark, so that
// the next oracle continues without a gap. It returns true once the mark is committed.
func (p sharedOracle) release(now wire.Instant) bool {
	sys := p.system()
	if mark, ok := p.oracle.Release(); ok {
		p.releasedAt = now
		p.proposeMark(sys, mark)
		return false
	}
	return sys.OracleMark().Current() == p.oracle.Last()
}

func (p sharedOracle) load() OracleLoad {
	l := OracleLoad{
		Here: p.system() != nil, Serving: p.oracle.Serving(), Waiting: len(p.requests),
	}
	if l.Serving {
		l.Last, l.Mark = p.oracle.Last(), p.mark
	}
	return l
}

// shardLog is the log of a single data shard. The shard's leader assigns revisions
// itself, and serves requests for the last one.
type shardLog struct{ *Plane }

// replica returns the shard's replica here, nil if there is none, or if it was split
// and this node does not know yet that the oracle assigns revisions.
func (p shardLog) replica() *replica.Replica {
	r := p.cfg.Replica(p.cfg.Map().Oracle())
	if r == nil || !r.Revisions().IsSelfSequenced() {
		return nil
	}
	return r
}

func (p shardLog) serve(
	now wire.Instant, from replica.Origin, r *replica.Replica, req *wire.OracleRequest,
) {
	switch {
	case r != p.replica():
		p.respond(from, wire.Response{Code: wire.CodeWrongShard})
	case !r.Leading():
		p.respond(from, notLeader(r))
	case req.BumpTo > r.Revisions().Last():
		r.Submit(now, from, &wire.Request{Oracle: req}, p.cfg.Output)
	default:
		r.Confirm(now, from, &wire.Response{Oracle: &wire.OracleResponse{
			Base: r.Revisions().Last() + 1, Compacted: r.Compacted(),
		}}, p.cfg.Output)
	}
}

func (p shardLog) allocated() kv.Revision {
	// A replica at an earlier epoch may be about to be emptied.
	r, sys := p.replica(), p.system()
	if r != nil && (sys == nil || r.Mode().Epoch >= sys.Mode().Epoch) {
		return r.Revisions().Last()
	}
	return 0
}

func (p shardLog) lastFor(j *compactJob) (kv.Revision, bool) {
	if j.last == 0 && !j.asking {
		j.asking = true
		p.cfg.Revisions.Add(oracle.RevisionRequest{
			Granted: func(_ wire.Instant, base kv.Revision) { j.last = base - 1 },
			Lost:    func(wire.Instant) { j.asking = false },
		})
	}
	return j.last, j.last != 0
}

func (p shardLog) date(now wire.Instant, then func(wire.Instant, kv.Revision)) {
	if r := p.replica(); r != nil && r.HoldsLease(now) {
		then(now, r.Revisions().Last())
		return
	}
	p.askLast(now, then)
}

// askLast asks the oracle of another node for the last revision. It retries for half
// the request timeout, which is longer than an election.
func (p shardLog) askLast(since wire.Instant, then func(now wire.Instant, last kv.Revision)) {
	p.cfg.Revisions.Add(oracle.RevisionRequest{
		Granted: func(now wire.Instant, base kv.Revision) { then(now, base-1) },
		Lost: func(now wire.Instant) {
			if now < since+wire.Instant(p.cfg.RequestTimeout)/2 {
				p.askLast(since, then)
				return
			}
			then(now, 0)
		},
	})
}

func (shardLog) release(wire.Instant) bool { return true }

func (p shardLog) load() OracleLoad {
	r := p.replica()
	l := OracleLoad{Here: r != nil, Serving: r != nil && r.Leading()}
	if l.Serving {
		l.Last = r.Revisions().Last()
		l.Mark = l.Last
	}
	return l
}

// tenantLog is the log of a tenant's shard. The plane is active on its leader, so it asks nobody.
type tenantLog struct{ shardLog }

func (p tenantLog) lastFor(*compactJob) (kv.Revision, bool) { return p.cfg.Allocated(), true }

func (p tenantLog) date(now wire.Instant, then func(wire.Instant, kv.Revision)) {
	then(now, p.cfg.Allocated())
}
