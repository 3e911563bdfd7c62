package control

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// revocationQueue decides when revocations run. Thousands of leases may expire at once, and
// some may have keys in a shard that is down. Neither must keep a client waiting, or stop the
// other leases from ending.
type revocationQueue struct {
	// wanted has the revocations that clients wait for, expired all that have not started, and
	// failed those to retry. One that starts from wanted stays in expired until it is at the head.
	wanted, expired, failed []*revocation
	running                 []*revocation
	// silent has the shards that have not answered in time.
	silent map[kv.ShardID]*silentShard
	// deletedKeys counts the keys in the transactions of running revocations.
	deletedKeys int
}

// silentShard is asked by one revocation at a time. The others wait for its answer.
type silentShard struct {
	isAsked bool
	waiting []*revocation
}

const (
	// revocationsMax bounds the running first attempts and, separately, the running retries. A
	// first attempt no longer counts once its shards have been silent for slowStep.
	revocationsMax = 128
	slowStep       = timing.Commit
	// deletedKeysMax bounds deletedKeys, since a shard evaluates at once all that arrives. A
	// single transaction may exceed it.
	deletedKeysMax = 5000
)

// start moves revocations to running while there is room, and returns them. logged is the
// last batch that is applied.
func (q *revocationQueue) start(
	now wire.Instant, logged uint64, timers *timing.Timers,
) []*revocation {
	first, again := revocationsMax, revocationsMax
	for _, e := range q.running {
		switch {
		case e.retryAt != 0:
			again--
		case e.open == 0 || now < e.since+timers.Of(slowStep):
			first--
		}
	}
	before := len(q.running)
	for _, list := range []*[]*revocation{&q.wanted, &q.expired} {
		for ; first > 0 && len(*list) > 0 && (*list)[0].batch <= logged; *list = (*list)[1:] {
			if e := (*list)[0]; e.step == stepLogged {
				e.step, q.running = stepClose, append(q.running, e)
				first--
			}
		}
	}
	for ; again > 0 && len(q.failed) > 0 && now >= q.failed[0].retryAt; again-- {
		q.running, q.failed = append(q.running, q.failed[0]), q.failed[1:]
	}
	return slices.Clone(q.running[before:])
}

// stop removes a running revocation.
func (q *revocationQueue) stop(e *revocation) {
	q.running = slices.DeleteFunc(q.running, func(o *revocation) bool { return o == e })
}

// yield lets the other running revocations delete their keys first.
func (q *revocationQueue) yield(e *revocation) {
	q.stop(e)
	q.running = append(q.running, e)
}

// retry makes a running revocation repeat its step later.
func (q *revocationQueue) retry(e *revocation, at wire.Instant) {
	q.stop(e)
	e.retryAt, q.failed = at, append(q.failed, e)
}

// noteAsked records that a request to a shard is in flight.
func (q *revocationQueue) noteAsked(shard kv.ShardID) {
	if s := q.silent[shard]; s != nil {
		s.isAsked = true
	}
}

// noteSilent records that a shard has not answered in time.
func (q *revocationQueue) noteSilent(shard kv.ShardID) {
	if q.silent == nil {
		q.silent = map[kv.ShardID]*silentShard{}
	}
	if q.silent[shard] == nil {
		q.silent[shard] = &silentShard{}
	}
	q.silent[shard].isAsked = false
}

// holdBack stops a revocation that was just started if it has silent shards, and others ask them
// all. It reports whether it did.
func (q *revocationQueue) holdBack(e *revocation, shards []kv.ShardID) bool {
	var awaited *silentShard
	for _, shard := range shards {
		if s := q.silent[shard]; s != nil {
			if !s.isAsked {
				return false
			}
			awaited = s
		}
	}
	if awaited != nil {
		q.stop(e)
		awaited.waiting = append(awaited.waiting, e)
	}
	return awaited != nil
}

// release requeues the revocations that wait for a shard.
func (q *revocationQueue) release(shard kv.ShardID) {
	s := q.silent[shard]
	if s == nil {
		return
	}
	delete(q.silent, shard)
	for _, e := range s.waiting {
		if e.retryAt != 0 {
			q.failed = append(q.failed, e)
			continue
		}
		e.step, q.expired = stepLogged, append(q.expired, e)
		if e.revoker.req != nil || len(e.waiting) > 0 {
			q.wanted = append(q.wanted, e)
		}
	}
}

// mayDelete reports whether a transaction may delete so many more keys.
func (q *revocationQueue) mayDelete(keys int) bool {
	return q.deletedKeys == 0 || q.deletedKeys+keys <= deletedKeysMax
}
