package control

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// revocation ends a lease that has expired or that a client revoked. Every step is
// idempotent. A new leader finds the lease's record in the log, and starts at the first
// step:
//
//	                      ┌──────────all deleted──────────┐
//	                      v                               │
//	logged ──> close ──> keys ──some──> found ──turn──> delete
//	                      │               ^               │
//	                      │               └───some left───┘
//	                      └──none──> forget ──> remove ──> answered
//
// Once all shards have closed the lease, no key can be attached to it any more. One
// transaction deletes the attached keys, each only if it is still attached. Then the
// shards are asked for the keys again, until none is left; only then do the shards
// forget the lease, and its record is removed.
type revocation struct {
	id      kv.LeaseID
	grantID uint64
	shards  []kv.ShardID
	step    revokeStep
	// batch must be applied before the step is finished.
	batch uint64
	// open counts the missing answers to the step that began at since, failed is true if one
	// was an error, outdated that the map had changed by then. retryAt is when a failed step is
	// repeated; it is 0 until one fails.
	open             int
	failed, outdated bool
	since, retryAt   wire.Instant
	// keys are the attached keys that were found, and bytesMax bounds the transaction
	// that deletes them. deletedAt is the revision of their deletion.
	keys      []attachedKey
	bytesMax  int
	deletedAt kv.Revision
	// revoker is the client's request to revoke the lease; the requests in waiting are
	// answered once the lease is gone.
	revoker leaseRequest
	waiting []leaseRequest
}

type revokeStep uint8

const (
	stepLogged revokeStep = iota
	stepClose
	stepKeys
	stepFound // the keys wait for their turn to be deleted
	stepDelete
	stepForget
	stepRemove
)

// attachedKey is a key to delete, if it was not modified after a revision.
type attachedKey struct {
	key []byte
	at  kv.Revision
}

func (k attachedKey) size() int { return len(k.key) + attachedOverheadBytes }

func sizeOf(keys []attachedKey) (bytes int) {
	for _, k := range keys {
		bytes += k.size()
	}
	return bytes
}

const (
	// attachedBytesMax bounds a transaction that deletes keys, with an overhead for
	// each. The next transaction deletes the rest. After a failure, which may have been
	// a timeout, the next one is half as large, but never smaller than
	// attachedBytesMin.
	attachedBytesMax      = 4 << 20
	attachedBytesMin      = 64 << 10
	attachedOverheadBytes = 64
)

// revoke starts the revocation of an existing lease, unless it has started already.
func (l *lessor) revoke(now wire.Instant, id kv.LeaseID) *revocation {
	if e := l.ending[id]; e != nil {
		return e
	}
	e := &revocation{
		id: id, grantID: l.GrantID(id), batch: l.Revoke(now, id), bytesMax: attachedBytesMax,
	}
	l.ending[id] = e
	l.queue.expired = append(l.queue.expired, e)
	return e
}

// hurry lets a revocation for which a client is going to wait begin before the others.
func (l *lessor) hurry(e *revocation) *revocation {
	if e.step == stepLogged && e.revoker.req == nil && len(e.waiting) == 0 {
		l.queue.wanted = append(l.queue.wanted, e)
	}
	return e
}

// await adds a request that is answered once the lease is gone.
func (l *lessor) await(now wire.Instant, e *revocation, req leaseRequest) {
	l.dropLate(now, l.hurry(e))
	if len(e.waiting) < leaseRequestsMax {
		e.waiting = append(e.waiting, req)
	}
}

// dropLate drops the waiting requests whose clients have timed out.
func (l *lessor) dropLate(now wire.Instant, e *revocation) {
	for len(e.waiting) > 0 && now > l.deadline(e.waiting[0].since) {
		e.waiting = e.waiting[1:]
	}
}

// runRevocations ends the revocations whose records are removed, and continues those whose
// turn it is.
func (l *lessor) runRevocations(now wire.Instant, sys *replica.Replica) {
	logged, mayDelete := sys.LeaseRecords().Batch(), true
	var due []*revocation // their steps change the list
	for _, e := range l.queue.running {
		if (e.step == stepFound || e.step == stepRemove) && e.batch <= logged {
			due = append(due, e)
		}
	}
	for _, e := range due {
		switch {
		case e.step == stepRemove:
			l.queue.stop(e)
			l.finishRevocation(now, sys, e)
		case mayDelete && l.queue.mayDelete(len(e.keys)):
			l.enterStep(now, e, stepDelete)
		default:
			mayDelete = false // later ones must not overtake it
		}
	}
	if len(l.queue.silent) > 0 { // sorting would allocate in every pass
		for _, shard := range slices.Sorted(maps.Keys(l.queue.silent)) {
			if l.plane.appliedMap(sys).Shard(shard) == nil { // nobody asks it any more
				l.queue.release(shard)
			}
		}
	}
	// The record of a lease that begins no longer changes. It has the parents of shards that
	// were split off since.
	for _, e := range l.queue.start(now, logged, l.plane.cfg.Timers) {
		if len(l.queue.silent) == 0 || !l.queue.holdBack(e, l.shardsOf(e.id)) {
			l.enterStep(now, e, e.step)
		}
	}
}

// enterStep starts a step, for the first time or again. If a shard was split meanwhile,
// it restarts the revocation.
func (l *lessor) enterStep(now wire.Instant, e *revocation, step revokeStep) {
	if shards := l.shardsOf(e.id); step < stepRemove && !slices.Equal(shards, e.shards) {
		e.shards, step = shards, stepClose
	}
	// A follower's keys are deleted by the changes that it replays.
	if (len(e.shards) == 0 || l.mode.Replays()) && step < stepRemove {
		step = stepRemove
	}
	e.step, e.open, e.failed, e.outdated, e.since = step, 0, false, false, now
	switch step {
	case stepClose:
		l.askShards(now, e, wire.LeaseClose)
	case stepKeys:
		e.keys = nil
		l.askShards(now, e, wire.LeaseKeys)
	case stepDelete:
		l.deleteKeys(now, e)
	case stepForget:
		l.askShards(now, e, wire.LeaseForget)
	case stepRemove:
		e.batch = l.Remove(e.id)
	}
}

// shardsOf returns the shards in which keys may be attached to a lease, ascending.
func (l *lessor) shardsOf(id kv.LeaseID) []kv.ShardID {
	return l.plane.appliedMap(l.plane.system()).WithChildren(l.Shards(id))
}

// errOutdated stands for the refusal of a shard that may have been split or merged meanwhile.
var errOutdated = errors.New("the shard map has changed")

// askShards sends an operation to all shards that may have keys attached to the lease.
func (l *lessor) askShards(now wire.Instant, e *revocation, op wire.LeaseOp) {
	term, version := l.term, l.plane.cfg.Map().Version()
	e.open = len(e.shards)
	for _, shard := range e.shards {
		req := &wire.Lease{Op: op, ID: e.id, GrantID: e.grantID}
		if s := l.plane.cfg.Map().Shard(shard); s != nil {
			req.Splits = s.Splits
		}
		l.queue.noteAsked(shard)
		l.plane.cfg.Lease(now, shard, req, l.deadline(now),
			func(now wire.Instant, resp *wire.LeaseResponse, err error) {
				if l.term != term || !l.plane.cfg.Wake() {
					return
				}
				silent := errors.Is(err, kv.ErrNoLeader) || errors.Is(err, kv.ErrTimeout)
				if silent {
					l.queue.noteSilent(shard)
				} else {
					l.queue.release(shard)
				}
				if err != nil && !silent && l.plane.cfg.Map().Version() != version {
					err = errOutdated
				}
				l.shardAnswered(now, e, resp, err)
			})
	}
}

// shardAnswered records a shard's answer, and starts the next step after the last
// answer.
func (l *lessor) shardAnswered(
	now wire.Instant, e *revocation, resp *wire.LeaseResponse, err error,
) {
	e.open--
	switch {
	case errors.Is(err, errOutdated):
		e.outdated = true
	case err != nil:
		e.failed = true
	case e.step == stepKeys:
		if len(resp.Lease.Keys) > 0 && resp.GrantID != e.grantID {
			// They may belong to a later lease with this ID. Then this leader is deposed, and
			// can't commit a record.
			e.batch = l.Rewrite(e.id)
		}
		e.keys = slices.Grow(e.keys, len(resp.Lease.Keys))
		for _, key := range resp.Lease.Keys {
			e.keys = append(e.keys, attachedKey{key, resp.Lease.Revision})
		}
	}
	switch {
	case e.open > 0:
	case e.failed:
		l.queue.retry(e, now+shardrpc.RetryMax)
	case e.outdated:
		l.enterStep(now, e, e.step)
	case e.step == stepClose:
		l.enterStep(now, e, stepKeys)
	case e.step == stepKeys && len(e.keys) > 0:
		slices.SortFunc(e.keys, func(a, b attachedKey) int { return bytes.Compare(a.key, b.key) })
		if sizeOf(e.keys) > e.bytesMax { // then small parts are no worse, and delay others less
			e.bytesMax = min(e.bytesMax, sizeOf(e.keys[:min(len(e.keys), deletedKeysMax)]))
		}
		e.step = stepFound
	case e.step == stepKeys:
		l.enterStep(now, e, stepForget)
	case e.step == stepForget:
		l.enterStep(now, e, stepRemove)
	}
}

// deleteKeys deletes the found keys, or the first ones, at one revision.
func (l *lessor) deleteKeys(now wire.Instant, e *revocation) {
	term := l.term
	txn, size := e.deletion()
	l.queue.deletedKeys += len(txn.Success)
	done := func(now wire.Instant, resp *kv.TxnResponse, err error) {
		if l.term != term || !l.plane.cfg.Wake() {
			return
		}
		l.queue.deletedKeys -= len(txn.Success)
		switch {
		case err != nil:
			e.bytesMax, e.keys = max(size/2, attachedBytesMin), nil
			e.step = stepKeys // some may be deleted already
			l.queue.retry(e, now+shardrpc.RetryMax)
			return
		case deletedAny(resp):
			e.deletedAt = resp.Revision
		}
		if e.keys = e.keys[len(txn.Success):]; len(e.keys) > 0 {
			e.step = stepFound
			l.queue.yield(e)
			return
		}
		l.enterStep(now, e, stepKeys)
	}
	l.plane.cfg.Txn(now, txn, l.deadline(now), done)
}

func (l *lessor) deadline(now wire.Instant) wire.Instant {
	return now + wire.Instant(l.plane.cfg.RequestTimeout)
}

// deletion returns a transaction that deletes each key if it is still attached to the
// lease, and unchanged since it was found. Without the second condition a delayed
// request could delete keys of a later lease with the same ID. size is the size of its
// keys, with an overhead for each.
func (e *revocation) deletion() (txn *kv.TxnRequest, size int) {
	n := 0
	for ; n < len(e.keys) && (n == 0 || size+e.keys[n].size() <= e.bytesMax); n++ {
		size += e.keys[n].size()
	}
	txn = &kv.TxnRequest{Success: make([]kv.Op, n)}
	deletions := make([]keyDeletion, n)
	for i := range deletions {
		txn.Success[i].Txn = deletions[i].set(e.id, e.keys[i])
	}
	return txn, size
}

// keyDeletion has the memory of the nested transaction for one key, so that tens of thousands
// take one allocation.
type keyDeletion struct {
	txn      kv.TxnRequest
	compares [2]kv.Compare
	ops      [1]kv.Op
	delete   kv.DeleteRequest
}

// set returns the transaction that deletes a key of a lease.
func (d *keyDeletion) set(id kv.LeaseID, k attachedKey) *kv.TxnRequest {
	d.compares = [...]kv.Compare{
		{Key: k.key, Target: kv.CompareLease, Relation: kv.Equal, Number: int64(id)},
		{Key: k.key, Target: kv.CompareMod, Relation: kv.Less, Number: int64(k.at) + 1},
	}
	d.delete.Range, d.ops[0].Delete = kv.PointRange(k.key), &d.delete
	d.txn.Compares, d.txn.Success = d.compares[:], d.ops[:]
	return &d.txn
}

func deletedAny(resp *kv.TxnResponse) bool {
	for i := range resp.Results {
		if t := resp.Results[i].Txn; t != nil && t.Succeeded {
			return true
		}
	}
	return false
}

// finishRevocation answers the requests that waited for the end of the lease.
func (l *lessor) finishRevocation(now wire.Instant, sys *replica.Replica, e *revocation) {
	delete(l.ending, e.id)
	l.dropLate(now, e)
	resp := &wire.LeaseResponse{Lease: kv.Lease{ID: e.id, Revision: e.deletedAt}}
	switch {
	case l.replaceRevoker(now, e):
		// The request may have come after another leader said that the lease is gone.
		l.date(now, resp, func(now wire.Instant) {
			sys.Confirm(now, e.revoker.from, &wire.Response{Lease: resp}, l.plane.cfg.Output)
		})
	case e.revoker.req != nil:
		l.respond(now, e.revoker, resp)
	}
	for _, req := range e.waiting {
		l.refuse(now, sys, req)
	}
}

// replaceRevoker replaces the request to revoke the lease by a later one, if its client
// has timed out: the later one is mostly that client's retry. It reports whether there is
// one.
func (l *lessor) replaceRevoker(now wire.Instant, e *revocation) bool {
	if e.revoker.req == nil || now < e.revoker.since+wire.Instant(l.plane.cfg.RequestTimeout) {
		return false
	}
	i := slices.IndexFunc(e.waiting, func(again leaseRequest) bool {
		return again.req.Op == wire.LeaseRevoke
	})
	if i >= 0 {
		e.revoker = e.waiting[i]
		e.waiting = slices.Delete(e.waiting, i, i+1)
	}
	return i >= 0
}
