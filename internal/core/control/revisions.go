package control

import (
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// revisionRequest is a request for revisions that waits until a higher mark is
// committed.
type revisionRequest struct {
	wire.OracleRequest
	from  replica.Origin
	since wire.Instant
}

// needs returns how many revisions after last the request uses or skips.
func (r *revisionRequest) needs(last kv.Revision) kv.Revision {
	return max(kv.Revision(r.Count), min(r.BumpTo, kv.BumpMax)-last)
}

const revisionRequestsMax = 4096

// requestTimeout is how long a client of the oracle waits before it asks again.
const requestTimeout = timing.RoundTrip

// takeMax bounds the revisions of one request.
const takeMax = 100_000

// runOracle starts and stops the oracle with the leadership of the system shard, and
// updates its committed mark.
func (p *Plane) runOracle(now wire.Instant) {
	sys := p.system()
	if sys == nil {
		return
	}
	leading, term := sys.Leading(), sys.Term()
	shared := p.isShared(sys)
	switch {
	case !leading && p.leading:
		p.oracle.Stop()
		p.leading = false
		p.refuseRevisions(sys)
		return
	case leading && (!p.leading || term != p.term || shared != p.shared):
		p.leading, p.term, p.mark, p.releasedAt = true, term, sys.OracleMark().Current(), 0
		p.offered = false
		if p.shared = shared; shared {
			p.startOracle(sys)
		}
	case leading && sys.OracleMark().Current() != p.mark:
		p.mark = sys.OracleMark().Current()
		p.oracle.Committed(p.mark)
	}
	p.answerRevisions(now, sys)
}

// startOracle starts the oracle at the applied mark. A fenced cluster must skip no revisions: its
// watches would report progress to those that the promoted cluster assigns next.
func (p *Plane) startOracle(sys *replica.Replica) {
	if !sys.Mode().Mode.TakesWrites() {
		p.oracle.StartFenced(p.mark)
		return
	}
	p.proposeMark(sys, p.oracle.Start(p.mark))
}

// isShared reports whether revisions come from the oracle. It uses the applied map, so
// that the oracle does not start before its mark is high enough.
func (p *Plane) isShared(sys *replica.Replica) bool {
	return p.appliedMap(sys).Oracle() == kv.SystemShard
}

// appliedMap returns the map that the system shard has applied here. The worker learns
// it only after the pass.
func (p *Plane) appliedMap(sys *replica.Replica) *placement.Map {
	if m := sys.ClusterMap().Current(); m != nil {
		return m
	}
	return p.cfg.Map()
}

func (p *Plane) proposeMark(sys *replica.Replica, mark kv.Revision) {
	if !sys.OracleMark().Propose(mark) {
		p.oracle.Dropped()
	}
}

// LastAllocated returns the last revision that this node knows its source to have assigned, or 0.
// Leaders may close it.
func (p *Plane) LastAllocated() kv.Revision { return p.source().allocated() }

// LastServed returns the last assigned revision, or 0 if this node assigns none. It needs no lease,
// so a former leader may return an old one.
func (p *Plane) LastServed() kv.Revision { return p.source().load().Last }

// Release prepares for a transfer of the system shard's leadership. It returns true once
// that may begin, or if this node does not lead the shard.
func (p *Plane) Release(now wire.Instant) bool {
	sys := p.system()
	return sys == nil || !sys.Leading() || p.lessor.mayHandOver(now) && p.source().release(now)
}

// notLeader returns an error with the leader, as far as r knows it. r may be nil.
func notLeader(r *replica.Replica) wire.Response {
	resp := wire.Response{Code: wire.CodeNotLeader}
	if r != nil {
		resp.Leader = r.Leader()
	}
	return resp
}

// answerRevisions assigns revisions, and proposes a higher mark before they run out.
// Each answer is sent only if this replica still leads after its revisions were taken.
func (p *Plane) answerRevisions(now wire.Instant, sys *replica.Replica) {
	fenced := !sys.Mode().Mode.TakesWrites()
	for len(p.requests) > 0 {
		e := p.requests[0]
		if now-e.since > p.cfg.Timers.Of(requestTimeout) { // the client asks again
			p.requests = p.requests[1:]
			continue
		}
		if e.needs(p.oracle.Last()) > 0 && fenced {
			p.requests = p.requests[1:]
			p.respond(e.from, wire.Response{Code: wire.CodeFenced})
			continue
		}
		if fenced && !p.oracle.IsShrunk(p.mark) { // the last revision is not final yet
			break
		}
		if _, ok := p.oracle.Take(e.needs(p.oracle.Last())); !ok {
			break
		}
		p.requests = p.requests[1:]
		resp := &wire.Response{Oracle: &wire.OracleResponse{
			Base: p.oracle.Last() + 1 - kv.Revision(e.Count), Count: e.Count,
			Compacted: sys.Compacted(),
		}}
		sys.Confirm(now, e.from, resp, p.cfg.Output)
	}
	if mark, ok := p.nextMark(fenced); ok {
		p.proposeMark(sys, mark)
	}
}

// nextMark returns the mark to propose, if one is needed.
func (p *Plane) nextMark(fenced bool) (mark kv.Revision, ok bool) {
	switch {
	case !p.oracle.Serving():
		return p.oracle.Retry()
	case fenced:
		return p.oracle.Shrink(p.mark)
	}
	need := kv.Revision(0)
	if len(p.requests) > 0 {
		need = p.requests[0].needs(p.oracle.Last())
	}
	return p.oracle.Extend(need)
}

// refuseRevisions answers all waiting requests with the new leader.
func (p *Plane) refuseRevisions(sys *replica.Replica) {
	for _, e := range p.requests {
		p.respond(e.from, wire.Response{Code: wire.CodeNotLeader, Leader: sys.Leader()})
	}
	p.requests = nil
}

// resumeAfter is how long a released oracle waits for the leadership transfer to begin. It
// continues after that, or once Raft has given up the transfer and no other try follows.
const resumeAfter = 2 * timing.Commit

// moveOracle transfers the leadership of the system shard to its preferred node. The
// oracle first commits its last assigned revision as the mark, so that the next oracle
// continues without a gap.
func (p *Plane) moveOracle(now wire.Instant) {
	sys := p.system()
	switch {
	case sys == nil || !sys.Leading():
	case p.releasedAt != 0 && !sys.Members().TransferInProgress() &&
		(p.offered && !sys.Members().WantsTransfer() ||
			now-p.releasedAt > p.cfg.Timers.Of(resumeAfter)):
		p.offered = false
		p.resumeOracle(now, sys)
	default:
		p.offer(now, sys)
	}
}

// offerReleased goes on with moveOracle as soon as the mark is committed: all requests wait.
func (p *Plane) offerReleased(now wire.Instant) {
	if sys := p.system(); sys != nil && p.releasedAt != 0 && !p.offered {
		p.offer(now, sys)
	}
}

// offer releases the oracle if another node is to lead, and begins the transfer once it may.
func (p *Plane) offer(now wire.Instant, sys *replica.Replica) {
	if sys.Members().WantsTransfer() && p.cfg.Wake() && p.Release(now) {
		sys.Members().TransferToPreferred()
		p.offered = sys.Members().TransferInProgress()
	}
}

// resumeOracle restarts the oracle in the term in which it was released. The mark of
// the release must be applied first: otherwise it could follow a higher one in the log.
func (p *Plane) resumeOracle(now wire.Instant, sys *replica.Replica) {
	if sys.OracleMark().Current() != p.oracle.Last() {
		p.releasedAt = now
		p.proposeMark(sys, p.oracle.Last())
		return
	}
	p.releasedAt, p.mark = 0, sys.OracleMark().Current()
	p.startOracle(sys)
}
