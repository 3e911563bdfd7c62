package replica

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// keysRequest is a request for the keys of a lease. It waits for all transactions that
// may still attach a key: those evaluated before, and those over several shards that
// hold locks. For the deletion of a large range it waits only if the lease may have keys there.
type keysRequest struct {
	from  Origin
	since wire.Instant
	id    kv.LeaseID
	keys  kv.Range
	wait  uint64
	txns  []wire.TxnID
	// splits is the shard's number of splits when the request came.
	splits uint64
	// next asks for the first lease from id on instead.
	next bool
	// revokes means that a revocation asks. long means that the answer has many keys, and waits
	// for a time slice.
	revokes, long bool
	// closed means that the only shard had closed the lease for that revocation. No later leader
	// attaches a key, so the list needs no proof of leadership.
	closed bool
	// passesClears means that ranges which are being deleted may not matter to it.
	passesClears bool
	bytesMax     int
}

func (l *leaseIndex) submitKeys(now wire.Instant, from Origin, req *wire.Lease, out *Output) {
	ask := &keysRequest{
		from: from, since: now, id: req.ID, keys: kv.Range{Start: req.From},
		wait: l.nextSeq(), splits: l.state.desc.Splits, next: req.Next, revokes: req.GrantID != 0,
		passesClears: !req.Next,
		bytesMax:     mvcc.LowerBound(l.cfg.Bounds.AnswerBytesMax, req.BytesMax),
	}
	if ask.revokes && l.queue.revisions.IsSelfSequenced() {
		state, _ := l.states.get(req.ID)
		ask.closed = state.Closing && state.GrantID == req.GrantID
	}
	for _, h := range l.locks.order {
		ask.txns = append(ask.txns, h.txn)
	}
	l.keys = append(l.keys, ask)
	l.answerKeys(now, out)
}

// shortListPart is the part of PartKeysMax that a list of keys has at most if it is made at once.
const shortListPart = 10

// answerKeys answers the requests for keys that need not wait any longer, unless they are long.
func (l *leaseIndex) answerKeys(now wire.Instant, out *Output) {
	asks := l.keys
	l.keys = nil
	for _, ask := range asks {
		switch {
		case ask.splits != l.state.desc.Splits:
			l.answer(ask.from, &wire.Response{Code: wire.CodeWrongShard}, out)
		case ask.long || l.reshaping.movingLeases || l.queue.pendingUpTo(ask.wait) ||
			l.waitsForLocks(ask), ask.next && l.reshaping.recordsIn != 0:
			l.keys = append(l.keys, ask)
		case ask.next:
			l.reads.confirm(now, ask.from, l.nextResponse(ask.id), out)
		default:
			if !l.answerShort(now, ask, out) {
				l.keys = append(l.keys, ask)
			}
		}
	}
}

// waitsForLocks reports whether a transaction that a request waits for still holds locks.
func (l *leaseIndex) waitsForLocks(ask *keysRequest) bool {
	return slices.ContainsFunc(ask.txns, func(id wire.TxnID) bool {
		h := l.locks.txns[id]
		return h != nil && (h.clear == nil || !ask.passesClears)
	})
}

// answerShort answers a request, and reports whether it did. It does not if the lease has many
// keys, or one in a range that is being deleted: the index lists that until its turn comes.
func (l *leaseIndex) answerShort(now wire.Instant, ask *keysRequest, out *Output) bool {
	resp := l.keysResponse(ask, l.cfg.Bounds.PartKeysMax/shortListPart)
	if found := resp.Lease; found != nil {
		if ask.passesClears && (found.More || l.locks.clearsAny(found.Lease.Keys)) {
			if ask.passesClears = false; l.waitsForLocks(ask) {
				return false
			}
		}
		if ask.long = found.More; ask.long {
			return false
		}
	}
	if ask.closed {
		l.answer(ask.from, resp, out)
	} else {
		l.reads.confirm(now, ask.from, resp, out)
	}
	return true
}

// nextLong returns the index of the long request whose turn it is, -1 if there is none.
// Revocations go first: clients that list keys must not keep leases from ending.
func (l *leaseIndex) nextLong() int {
	if l.reshaping.movingLeases {
		return -1
	}
	i := slices.IndexFunc(l.keys, func(ask *keysRequest) bool { return ask.long && ask.revokes })
	if i < 0 {
		i = slices.IndexFunc(l.keys, func(ask *keysRequest) bool { return ask.long })
	}
	return i
}

func (l *leaseIndex) hasWork() bool { return l.nextLong() >= 0 }

// work answers one long request for keys, and reports whether there was any. A split has refused
// them when it was committed.
func (l *leaseIndex) work(now wire.Instant, out *Output) bool {
	i := l.nextLong()
	if i < 0 {
		return false
	}
	ask := l.keys[i]
	l.keys = slices.Delete(l.keys, i, i+1)
	resp := l.keysResponse(ask, l.cfg.Bounds.Leases.KeysMax)
	l.reads.confirm(now, ask.from, resp, out)
	return true
}

// keysResponse lists keys. It tells a revocation which grant of the lease they are attached to.
func (l *leaseIndex) keysResponse(ask *keysRequest, keysMax int) *wire.Response {
	keys, whole, err := mvcc.LeaseKeys(l.cfg.Engine, l.cfg.Shard,
		ask.keys.Intersect(l.state.desc.Range()), ask.id, keysMax, ask.bytesMax)
	if err != nil {
		return &wire.Response{Code: wire.CodeOf(err), Text: err.Error()}
	}
	found := &wire.LeaseResponse{
		Lease: kv.Lease{ID: ask.id, Keys: keys, Revision: l.state.applied.Revision}, More: !whole,
	}
	if ask.revokes && len(keys) > 0 {
		state, _ := l.states.get(ask.id)
		found.GrantID = state.GrantID
	}
	return &wire.Response{Lease: found}
}

// nextResponse returns the answer with the first lease from an ID on, and the lowest GrantID with
// which the shard would both take keys of it and close it.
//
// A lease may have keys and no state: after a recovery, a revocation may lack a shard, and that may
// be merged into this one between the last two steps.
func (l *leaseIndex) nextResponse(from kv.LeaseID) *wire.Response {
	var id kv.LeaseID
	_, err := l.someLeases(keyspace.KindLease, from, 1, func(first kv.LeaseID, _ []byte) error {
		id = first
		return nil
	})
	if err == nil {
		id, err = mvcc.FirstLease(l.cfg.Engine, l.cfg.Shard, l.state.desc.Range(), from, id)
	}
	switch state, _ := l.states.get(id); {
	case err != nil:
		return &wire.Response{Code: wire.CodeOf(err), Text: err.Error()}
	case id == 0:
		return leaseResponse(0, 0)
	case state.Closing:
		return leaseResponse(id, state.GrantID+1)
	default:
		return leaseResponse(id, max(state.GrantID, 1))
	}
}

// AppliedLeaseKeys lists the keys of a lease in what this replica has applied. It returns false
// unless the replica has all keys up to a revision and hears its leader, or if the list is long.
func (r *Replica) AppliedLeaseKeys(
	now wire.Instant, id kv.LeaseID, upTo kv.Revision,
) (keys [][]byte, ok bool) {
	if !r.revisions.IsSelfSequenced() || r.role.installing > 0 || !r.HearsLeader(now) ||
		r.mode.Mode != wire.ModePrimary || r.state.applied.Revision < upTo {
		return nil, false
	}
	keysMax := r.cfg.Bounds.PartKeysMax / shortListPart
	found := r.leaseIndex.keysResponse(&keysRequest{id: id}, keysMax).Lease
	if found == nil || found.More {
		return nil, false
	}
	return found.Lease.Keys, true
}
