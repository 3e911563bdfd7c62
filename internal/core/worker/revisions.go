package worker

import (
	"github.com/miruvor/miruvor/internal/core/oracle"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Revisions asks the oracle for revisions, for the replicas here and for this worker's
// reads over several shards. It combines them into few requests.
type Revisions struct {
	replicas *Replicas
	rpc      *shardrpc.Client
	client   oracle.Client
	// allocated is the highest revision that the oracle is known to have assigned.
	allocated kv.Revision
	// compacted is the highest compaction floor that the oracle has told.
	compacted kv.Revision
	// pauseUntil is when to ask again after an error; pause is the last pause.
	pauseUntil, pause wire.Instant
	// failures counts the errors since the last answer.
	failures int
	rounds   rounds
	// heldUntil is when the writes that wait for a round go on, 0 if none does.
	heldUntil wire.Instant
	// requestedLocally is set by a request to a replica of this worker, which may need a revision,
	// and cleared by request.
	requestedLocally bool
}

// Allocated returns the highest revision that this worker knows to be assigned.
func (v *Revisions) Allocated() kv.Revision { return v.allocated }

// ObserveAllocated records a revision that the oracle has assigned. Leaders close
// revisions up to it: active ones at once, the others at the next tick, or when a watch
// waits for it.
func (v *Revisions) ObserveAllocated(now wire.Instant, last kv.Revision) {
	if last <= v.allocated {
		return
	}
	v.allocated = last
	for _, r := range v.replicas.schedule.active {
		r.Closing().ObserveAllocated(now, last)
	}
}

// Forget drops the highest revisions that the worker has seen, since a follower that starts over
// may come to lower ones. Call it on all workers when SystemState.ModeEpoch changes.
func (v *Revisions) Forget() { v.allocated, v.compacted = 0, 0 }

// oracleChanged ends the pause after an error: another node may answer.
func (v *Revisions) oracleChanged() { v.pause, v.pauseUntil = 0, 0 }

// request sends one request to the oracle for all needed revisions. If the leader of a
// single data shard is here, it assigns them itself.
func (v *Revisions) request(now wire.Instant) {
	v.heldUntil, v.requestedLocally = 0, false
	if now < v.pauseUntil {
		return
	}
	active := v.replicas.schedule.active
	room, until, writes := v.client.Room(), v.rounds.holdsUntil(now, active), 0
	for _, r := range active {
		if until != 0 && v.hold(now, r, until) {
			continue
		}
		count, _ := r.Revisions().Needs()
		own := r.Revisions().AssignOwn(now, v.replicas.out)
		if !own && room {
			v.reserve(now, r)
		}
		if own || room {
			writes += int(count)
		}
	}
	if writes > 0 && until == 0 {
		v.rounds.begin(now, writes, active)
	}
	v.sendRequest(now)
}

// hold makes the writes of a replica wait for the next round, and reports whether they can.
func (v *Revisions) hold(now wire.Instant, r *replica.Replica, until wire.Instant) bool {
	r.Revisions().AssignOwnToReads(now, v.replicas.out)
	if !r.Revisions().CanWait() {
		return false
	}
	if _, waits := r.Revisions().Needs(); waits {
		v.heldUntil = until
	}
	return true
}

// reserve adds the needs of a replica to the next request.
func (v *Revisions) reserve(now wire.Instant, r *replica.Replica) {
	if _, ok := r.Revisions().Needs(); !ok {
		return
	}
	reserved := r.Revisions().Reserve(now)
	v.client.Add(oracle.RevisionRequest{
		Count: reserved.Count(),
		Granted: func(at wire.Instant, base kv.Revision) {
			v.replicas.wake(r)
			r.Revisions().ObserveFloor(v.compacted)
			r.Revisions().Assign(at, reserved, base, v.replicas.out)
		},
		Lost: func(wire.Instant) {
			v.replicas.wake(r)
			r.Revisions().Cancel(reserved)
		},
		Fenced: func(wire.Instant) {
			v.replicas.wake(r)
			r.Revisions().Refuse(reserved, v.replicas.out)
		},
	})
}

// sendRequest sends the queued requests, unless it is too early after an error.
func (v *Revisions) sendRequest(now wire.Instant) {
	if now < v.pauseUntil {
		return
	}
	batch := v.client.Next()
	if batch == nil {
		return
	}
	v.rpc.Do(now, &shardrpc.Call{
		Shard:   v.rpc.Map().Oracle(),
		Request: wire.Request{Oracle: &wire.OracleRequest{Count: batch.Count()}},
		Policy:  v.policyFor(batch),
		Done: func(now wire.Instant, resp *wire.Response) {
			v.receive(now, batch, resp)
		},
	})
}

// policyFor returns how to ask for a batch. Revisions that arrive after later ones can't be used,
// so there is one try, and those who still need some ask again. They do so only when the answer is
// certainly lost: revisions that nobody waits for leave a gap.
func (v *Revisions) policyFor(batch *oracle.Batch) shardrpc.Policy {
	policy := shardrpc.Policy{OneTry: true, Timeout: oracleTimeout}
	if v.failures > oracleRedirects { // each answer may have come just too late
		policy.Timeout *= 2
	}
	if batch.Count() > 0 {
		policy.Probe = &askLastRevision
		policy.Lifetime = timing.Timeout(v.replicas.cfg.Timing.RequestTimeout)
	}
	return policy
}

var askLastRevision = wire.Request{Oracle: &wire.OracleRequest{}}

// oracleRedirects is how often another node is asked without a pause, when the oracle has moved.
const oracleRedirects = 4

// receive distributes the revisions from the oracle.
func (v *Revisions) receive(now wire.Instant, batch *oracle.Batch, resp *wire.Response) {
	if resp.Oracle != nil {
		v.failures, v.pause, v.compacted = 0, 0, max(v.compacted, resp.Oracle.Compacted)
		v.client.Answer(now, batch, resp.Oracle.Base)
		v.ObserveAllocated(now, resp.Oracle.Base-1)
		return
	}
	if resp.Code == wire.CodeFenced {
		v.client.Refuse(now, batch)
		return
	}
	v.client.Fail(now, batch)
	switch v.failures++; {
	case resp.Code == wire.CodeTimeout: // that was pause enough
	case resp.Code == wire.CodeNotLeader && v.failures <= oracleRedirects:
	case now >= v.pauseUntil:
		v.pause = shardrpc.NextPause(v.pause)
		v.pauseUntil = now + v.pause
	}
}
