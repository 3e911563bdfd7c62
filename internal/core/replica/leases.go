package replica

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"go.etcd.io/raft/v3/raftpb"
)

// leaseIndex has the states of leases in a data shard. A key can be attached to a lease only if
// the lease is active here. The states are replicated:
//
//	(none) ──Activate──> active ──Close──> closing ──Forget──> (none)
//
// Before Activate, the system shard records that the lease has keys in this shard
// (Attach, Attached), so that a revocation reaches all of them. If a Close arrives
// meanwhile, the lease does not become active.
//
// A transaction in this shard alone need not wait until Activate is applied. Its entry comes later
// in the same log and term, so it can't commit without it.
type leaseIndex struct {
	*group
	queue  *queue
	locks  *locks
	reads  *reads
	states leaseStates
	// attaching has the leases with a pending Attach.
	attaching map[kv.LeaseID]*attaching
	// activating has the GrantIDs of leases whose Activate is proposed, and not applied yet.
	activating map[kv.LeaseID]uint64
	// changes are for the next log entry. waiting are the requests whose changes are
	// not applied yet.
	changes []leaseStateChange
	waiting []leaseStateWait
	// keys are the requests for the keys of a lease.
	keys []*keysRequest
}

// attaching is a lease that is becoming active.
type attaching struct {
	seq     uint64
	waiting []leaseStateWait
	// asked is how many of them were there when the Attach was sent.
	asked int
	// closed is the highest GrantID for which the lease was closed meanwhile.
	closed uint64
}

// leaseStateWait is a request that waits for a state.
type leaseStateWait struct {
	from  Origin
	since wire.Instant
	// early is true if it waits only for the proposal.
	early bool
	leaseStateChange
}

// Attach asks the system shard to record that keys of a shard may be attached to a
// lease. Attached gets the answer.
type Attach struct {
	Shard kv.ShardID
	ID    kv.LeaseID
	seq   uint64
}

// leaseWaitsMax bounds the waiting requests.
const leaseWaitsMax = 20_000

// load forgets the cached states.
func (l *leaseIndex) load() error {
	l.states = leaseStates{group: l.group}
	return nil
}

// Active implements mvcc.Leases: whether a key can be attached to a lease.
func (l *leaseIndex) Active(_ []byte, id kv.LeaseID) bool {
	if grantID, ok := l.activating[id]; ok {
		if old, _ := l.states.get(id); (keyspace.LeaseState{GrantID: grantID}).Follows(old) {
			return true
		}
	}
	return l.isActive(id)
}

// isActive reports whether the applied state of a lease is active.
func (l *leaseIndex) isActive(id kv.LeaseID) bool {
	m, known := l.states.get(id)
	return known && !m.Closing
}

// missing returns the ids of leases that are not active.
func (l *leaseIndex) missing(ids []kv.LeaseID) []kv.LeaseID {
	var list []kv.LeaseID
	for _, id := range ids {
		if !l.isActive(id) {
			list = append(list, id)
		}
	}
	return list
}

// submit handles a data shard's requests about leases.
func (l *leaseIndex) submit(now wire.Instant, from Origin, req *wire.Lease, out *Output) {
	waits := len(l.waiting) + len(l.keys)
	w := leaseStateWait{from: from, early: req.Early && req.Op == wire.LeaseActivate}
	switch {
	case !l.canServe():
		l.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
	case waits >= leaseWaitsMax:
		l.fail(from, kv.ErrTooManyRequests, out)
	case req.GrantID == 0 && (req.Op == wire.LeaseClose || req.Op == wire.LeaseForget):
		// No replica could apply its entry.
		l.fail(from, kv.Invalid("lease %d: its grant ID is 0", req.ID), out)
	case req.Op != wire.LeaseActivate && req.Splits != l.state.desc.Splits:
		l.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
	case req.Op == wire.LeaseActivate:
		l.activate(w, req.ID, out)
	case req.Op == wire.LeaseClose:
		l.noteClosed(req)
		l.requestState(now, w, leaseStateChange{req.ID, leaseClosing, req.GrantID}, out)
	case req.Op == wire.LeaseForget:
		l.noteClosed(req)
		l.requestState(now, w, leaseStateChange{req.ID, leaseForgotten, req.GrantID}, out)
	case req.Op == wire.LeaseKeys:
		l.submitKeys(now, from, req, out)
	default:
		l.fail(from, kv.Invalid("lease: data shards do not know operation %d", req.Op), out)
	}
}

// activate makes a lease active, so that keys can be attached to it.
func (l *leaseIndex) activate(w leaseStateWait, id kv.LeaseID, out *Output) {
	if l.isActive(id) || w.early && l.Active(nil, id) {
		state, _ := l.states.get(id)
		l.answer(w.from, leaseResponse(id, max(state.GrantID, l.activating[id])), out)
		return
	}
	if a := l.attaching[id]; a != nil {
		a.waiting = append(a.waiting, w)
		return
	}
	l.attach(id, []leaseStateWait{w}, out)
}

func (l *leaseIndex) attach(id kv.LeaseID, waiting []leaseStateWait, out *Output) {
	if l.attaching == nil {
		l.attaching = map[kv.LeaseID]*attaching{}
	}
	a := &attaching{seq: l.nextSeq(), waiting: waiting, asked: len(waiting)}
	l.attaching[id] = a
	out.Attaches = append(out.Attaches, Attach{Shard: l.cfg.Shard, ID: id, seq: a.seq})
}

// noteClosed records that a lease was closed while it is becoming active.
func (l *leaseIndex) noteClosed(req *wire.Lease) {
	if a := l.attaching[req.ID]; a != nil {
		a.closed = max(a.closed, req.GrantID)
	}
}

// attached handles the system shard's answer to an Attach: the lease's GrantID, or an
// error. CodeRetry means that the result is unknown.
func (l *leaseIndex) attached(now wire.Instant, at Attach, resp *wire.Response, out *Output) {
	a := l.attaching[at.ID]
	if a == nil || a.seq != at.seq {
		return // of an earlier term
	}
	delete(l.attaching, at.ID)
	if late := a.waiting[a.asked:]; len(late) > 0 && resp.Code == wire.CodeLeaseNotFound {
		l.attach(at.ID, late, out) // the lease may have been granted before they came
		a.waiting = a.waiting[:a.asked]
	}
	for _, w := range a.waiting {
		switch {
		case resp.Code != wire.CodeOK:
			l.answer(w.from, &wire.Response{Code: resp.Code, Text: resp.Text}, out)
		case resp.Lease == nil || resp.Lease.GrantID <= a.closed:
			l.answer(w.from, &wire.Response{Code: wire.CodeRetry}, out)
		default:
			l.requestState(now, w, leaseStateChange{at.ID, leaseActive, resp.Lease.GrantID}, out)
		}
	}
}

// requestState proposes a lease's state, and answers once it is applied.
func (l *leaseIndex) requestState(
	now wire.Instant, w leaseStateWait, m leaseStateChange, out *Output,
) {
	if l.stateReached(m) {
		l.reads.confirm(now, w.from, l.stateResponse(m), out)
		return
	}
	l.changes = append(l.changes, m)
	w.since, w.leaseStateChange = now, m
	l.waiting = append(l.waiting, w)
}

// stateReached reports whether a lease has this state or a later one.
func (l *leaseIndex) stateReached(m leaseStateChange) bool {
	old, known := l.states.get(m.id)
	if m.op == leaseForgotten {
		return !known || old.GrantID > m.grantID
	}
	return !keyspace.LeaseState{GrantID: m.grantID, Closing: m.op == leaseClosing}.Follows(old)
}

// stateResponse returns the answer once a state is reached. A lease that was to be active may be
// closed by then, or since before a recovery.
func (l *leaseIndex) stateResponse(m leaseStateChange) *wire.Response {
	if m.op == leaseActive && !l.isActive(m.id) {
		return &wire.Response{Code: wire.CodeRetry}
	}
	return leaseResponse(m.id, m.grantID)
}

// proposeChanges proposes the changes since the last call.
func (l *leaseIndex) proposeChanges(out *Output) {
	if len(l.changes) == 0 {
		return
	}
	changes := l.changes
	l.changes = nil
	if l.role.serving && l.proposeEntry(appendLeaseStates(nil, changes)) {
		l.proposed(changes, out)
		return
	}
	for _, w := range l.waiting { // changes that are in the log already still take effect
		l.answer(w.from, &wire.Response{Code: wire.CodeRetry}, out)
	}
	l.waiting = nil
}

// proposed lets transactions use the leases that are becoming active.
func (l *leaseIndex) proposed(changes []leaseStateChange, out *Output) {
	if l.activating == nil {
		l.activating = map[kv.LeaseID]uint64{}
	}
	for _, m := range changes {
		if m.op == leaseActive {
			l.activating[m.id] = m.grantID
		}
	}
	l.waiting = slices.DeleteFunc(l.waiting, func(w leaseStateWait) bool {
		if w.early {
			l.answer(w.from, leaseResponse(w.id, w.grantID), out)
		}
		return w.early
	})
}

// committed answers the requests whose state is applied.
func (l *leaseIndex) committed(now wire.Instant, out *Output) {
	l.states.committed()
	wants := l.waiting
	l.waiting = nil
	for _, w := range wants {
		if l.stateReached(w.leaseStateChange) {
			l.answer(w.from, l.stateResponse(w.leaseStateChange), out)
		} else {
			l.waiting = append(l.waiting, w)
		}
	}
	l.answerKeys(now, out)
}

func (l *leaseIndex) pending() bool {
	return len(l.attaching)+len(l.changes)+len(l.waiting)+len(l.keys) > 0
}

// tick refuses the requests that have waited for too long.
func (l *leaseIndex) tick(now wire.Instant, out *Output) {
	for len(l.waiting) > 0 && l.timedOut(now, l.waiting[0].since) {
		l.fail(l.waiting[0].from, kv.ErrTimeout, out)
		l.waiting = l.waiting[1:]
	}
	for len(l.keys) > 0 && l.timedOut(now, l.keys[0].since) {
		l.fail(l.keys[0].from, kv.ErrTimeout, out)
		l.keys = l.keys[1:]
	}
	l.answerKeys(now, out)
}

// stepDown answers that this replica does not lead. Any request about a lease can be
// retried.
func (l *leaseIndex) stepDown(out *Output) {
	for _, id := range slices.Sorted(maps.Keys(l.attaching)) {
		for _, w := range l.attaching[id].waiting {
			l.refuse(w.from, out)
		}
	}
	for _, w := range l.waiting {
		l.refuse(w.from, out)
	}
	for _, ask := range l.keys {
		l.refuse(ask.from, out)
	}
	l.attaching, l.activating, l.changes, l.waiting, l.keys = nil, nil, nil, nil, nil
}

// apply stores states. A state that is older than the current one has no effect.
func (l *leaseIndex) apply(b engine.Batch, _ *raftpb.Entry, body []byte) error {
	states, err := decodeLeaseStates(body)
	if err != nil {
		return err
	}
	for _, m := range states {
		delete(l.activating, m.id)
		old, known := l.states.get(m.id)
		next := keyspace.LeaseState{GrantID: m.grantID, Closing: m.op == leaseClosing}
		switch {
		case m.op == leaseForgotten && known && old.GrantID <= m.grantID:
			err = l.states.set(b, m.id, keyspace.LeaseState{})
		case m.op != leaseForgotten && next.Follows(old):
			err = l.states.set(b, m.id, next)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// leaseStateChange is the log entry for the state of a lease in a data shard.
type leaseStateChange struct {
	id      kv.LeaseID
	op      byte
	grantID uint64
}

// The states. A keyspace.LeaseState has one of the first two.
const (
	leaseActive = iota
	leaseClosing
	leaseForgotten
	leaseStatesEnd
)

func appendLeaseStates(buf []byte, states []leaseStateChange) []byte {
	buf = append(buf, kindLeaseStates)
	for _, m := range states {
		buf = binary.AppendUvarint(buf, uint64(m.id))
		buf = append(buf, m.op)
		buf = binary.AppendUvarint(buf, m.grantID)
	}
	return buf
}

func decodeLeaseStates(body []byte) ([]leaseStateChange, error) {
	var states []leaseStateChange
	for len(body) > 0 {
		id, n := binary.Uvarint(body)
		if n <= 0 || n >= len(body) || body[n] >= leaseStatesEnd {
			return nil, fmt.Errorf("%w: log entry: state %d of a lease", kv.ErrCorrupt, len(states))
		}
		m := leaseStateChange{id: kv.LeaseID(id), op: body[n]}
		body = body[n+1:]
		if m.grantID, n = binary.Uvarint(body); n <= 0 || m.grantID == 0 {
			return nil, fmt.Errorf("%w: log entry: grant ID of lease %d", kv.ErrCorrupt, id)
		}
		body = body[n:]
		states = append(states, m)
	}
	return states, nil
}

// leaseResponse is the answer with a lease's GrantID.
func leaseResponse(id kv.LeaseID, grantID uint64) *wire.Response {
	return &wire.Response{Lease: &wire.LeaseResponse{Lease: kv.Lease{ID: id}, GrantID: grantID}}
}
