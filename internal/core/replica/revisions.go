package replica

import (
	"cmp"
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Revisions assigns revisions to the transactions of a leader.
type Revisions struct {
	noops
	*group
	queue     *queue
	proposals *proposals
	reads     *reads
	prepares  *prepares
	// reservations are the pending requests to the oracle.
	reservations []Reservation
	// reservedAt is when revisions for writes were last reserved.
	reservedAt wire.Instant
	// readsCovered is the seq up to which reservations were answered. Read-only
	// transactions up to it need no further revision, even if they wait for an earlier
	// write.
	readsCovered uint64
	// lastAssigned is the highest revision of a transaction or a read in this term.
	// Later transactions get higher ones.
	lastAssigned kv.Revision
	// unnumbered counts the evaluated transactions that write and have no revision yet.
	unnumbered uint32
	// source assigns the revisions, or leaves that to the oracle.
	source revisionSource
	// floor is the cluster's compaction floor, as the oracle last told it.
	floor kv.Revision
}

// load chooses the source of revisions, by the loaded range.
func (v *Revisions) load() error {
	v.chooseSource()
	return nil
}

func (v *Revisions) stepDown(*Output) { v.source.stepDown() }

// Last returns the shard's current revision.
func (v *Revisions) Last() kv.Revision { return v.source.last() }

// AssignOwn assigns revisions to all requests that need one, if they come from the
// shard's own log. Otherwise it returns false: the worker must ask the oracle.
func (v *Revisions) AssignOwn(now wire.Instant, out *Output) bool {
	return v.source.assign(now, out)
}

// AssignOwnToReads is AssignOwn for reads alone. They get the last committed revision, so the
// writes before them can wait.
func (v *Revisions) AssignOwnToReads(now wire.Instant, out *Output) {
	if v.IsSelfSequenced() && v.canServe() {
		v.reads.assignRevision(now, v.seq, v.source.last(), out)
	}
}

// Needs reports whether requests need revisions that are not reserved yet. With count 0
// they need only the current revision.
func (v *Revisions) Needs() (count uint32, ok bool) {
	if !v.canServe() {
		return 0, false
	}
	asked, upTo := v.reserved()
	if v.unnumbered > asked {
		return v.unnumbered - asked, true
	}
	for _, it := range v.queue.evaluated {
		if it.seq > max(upTo, v.readsCovered) && it.rev == 0 {
			return 0, true
		}
	}
	return 0, v.reads.wants(upTo)
}

// CanWait reports whether only writes need revisions, and they are too few to fill a log
// entry. They lose little if they wait for more.
func (v *Revisions) CanWait() bool {
	_, upTo := v.reserved()
	return !v.reads.wants(upTo) && int(v.unnumbered) == len(v.queue.evaluated) &&
		v.queue.logBytes < v.cfg.Bounds.EntryBytesMax && v.role.pause == notPaused &&
		len(v.queue.locks.order) == 0
}

// IsWriting reports whether writes are in flight whose revisions were reserved at or after
// a time.
func (v *Revisions) IsWriting(since wire.Instant) bool {
	return v.role.leader && v.reservedAt >= since &&
		len(v.reservations)+len(v.proposals.inflight) > 0
}

// Reserve records that the worker asks the oracle for the revisions that Needs
// returned. Assign or Cancel follows.
func (v *Revisions) Reserve(now wire.Instant) Reservation {
	count, _ := v.Needs()
	if count > 0 {
		v.reservedAt = now
	}
	t := Reservation{term: v.role.term, upTo: v.seq, count: count}
	v.reservations = append(v.reservations, t)
	return t
}

// Cancel drops a reservation that won't be answered.
func (v *Revisions) Cancel(t Reservation) { v.dropReservation(t) }

// Refuse refuses the waiting transactions, because the oracle is fenced.
func (v *Revisions) Refuse(t Reservation, out *Output) {
	if v.dropReservation(t) {
		v.queue.drop(wire.CodeFenced, out)
		v.prepares.answerReady(out)
	}
}

// isFenced reports whether the shard numbers itself, and its mode allows no writes.
func (v *Revisions) isFenced() bool { return !v.mode.Mode.TakesWrites() && v.IsSelfSequenced() }

// ObserveFloor is called before Assign with the compaction floor in the oracle's answer. Reads
// below it are refused, although the shard's log may not have it yet.
func (v *Revisions) ObserveFloor(floor kv.Revision) { v.floor = floor }

// floorFor returns the lowest revision that a request may name, given its current revision.
func (v *Revisions) floorFor(current kv.Revision) kv.Revision {
	return max(v.state.compacted, min(v.floor, current))
}

// Assign assigns base, base+1, … to the oldest transactions without a revision. All of
// them arrived before the oracle was asked, as strict serializability requires. If a
// later reservation was answered first, this one is dropped: revisions in the log must
// increase, and no write may get the revision of an earlier read.
func (v *Revisions) Assign(now wire.Instant, t Reservation, base kv.Revision, out *Output) {
	v.assignReserved(now, t, base, base-1, out)
}

// assignReserved assigns base, base+1, … to transactions that write, and lets waiting
// reads proceed at revision at.
func (v *Revisions) assignReserved(
	now wire.Instant, t Reservation, base, at kv.Revision, out *Output,
) {
	if !v.dropReservation(t) || t.term != v.role.term || !v.canServe() {
		return
	}
	if base > v.lastAssigned {
		v.readsCovered = max(v.readsCovered, t.upTo)
		v.assignRange(t, base)
		v.queue.propose(now, out)
	}
	v.lastAssigned = max(v.lastAssigned, base-1)
	v.reads.assignRevision(now, t.upTo, at, out)
	v.queue.evaluate(out)
	v.prepares.answerReady(out)
}

func (v *Revisions) assignRange(t Reservation, base kv.Revision) {
	next, end := base, base+kv.Revision(t.count)
	for _, it := range v.queue.evaluated {
		if it.rev != 0 {
			continue
		}
		covered := t.upTo
		if !it.writes() {
			covered = v.readsCovered
		}
		if it.seq > covered {
			break
		}
		if !it.writes() {
			it.rev = max(next-1, v.lastAssigned)
			continue
		}
		if next == end {
			break
		}
		if skipped := it.bumpTo - next; skipped > 0 && v.IsSelfSequenced() {
			next, end = next+skipped, end+skipped
		}
		v.assign(it, next)
		next++
	}
	v.resolveProvisional()
}

// assign sets the revision of a transaction that writes.
func (v *Revisions) assign(it *pendingTxn, rev kv.Revision) {
	if rev <= v.closed.upTo || rev <= v.state.applied.Ordered {
		v.broken(v.state.applied.Index, "revision %v is given out, but %v is closed", rev,
			v.closed.upTo)
	}
	it.rev, v.lastAssigned = rev, rev
	v.unnumbered--
	v.queue.overlay.Number(it.seq, rev)
}

// resolveProvisional replaces provisional revisions by the newly assigned ones, in all
// evaluated transactions.
func (v *Revisions) resolveProvisional() {
	known := func(seq uint64) (kv.Revision, bool) {
		i, ok := slices.BinarySearchFunc(v.queue.evaluated, seq, compareSeq)
		if !ok {
			return 0, false
		}
		rev := v.queue.evaluated[i].rev
		return rev, rev != 0
	}
	for _, it := range v.queue.evaluated {
		it.eval.Resolve(known)
	}
}

func compareSeq(t *pendingTxn, seq uint64) int { return cmp.Compare(t.seq, seq) }

// reserved returns how many revisions are reserved, and up to which seq.
func (v *Revisions) reserved() (count uint32, upTo uint64) {
	for _, t := range v.reservations {
		count += t.count
		upTo = max(upTo, t.upTo)
	}
	return count, upTo
}

// mayCommitAt selects the writes in flight that may commit at or below a revision which is assigned
// by now. One whose revision is not asked for yet gets a higher one.
func (v *Revisions) mayCommitAt(at kv.Revision) mvcc.UpTo {
	_, upTo := v.reserved()
	return mvcc.UpTo{Revision: at, Seq: upTo}
}

// drop drops all reservations: the transactions that needed revisions are dropped.
func (v *Revisions) drop() { v.reservations, v.unnumbered = nil, 0 }

// dropReservation removes a reservation, and reports whether it was there.
func (v *Revisions) dropReservation(t Reservation) bool {
	for i, o := range v.reservations {
		if o == t {
			v.reservations = append(v.reservations[:i:i], v.reservations[i+1:]...)
			return true
		}
	}
	return false
}

// Reservation is a request to the oracle for count revisions. They are for transactions
// up to and including seq upTo, in a term.
type Reservation struct {
	term  uint64
	upTo  uint64
	count uint32
}

// Count returns the number of requested revisions.
func (t Reservation) Count() uint32 { return t.count }

// revisionSource is the source of a shard's revisions: the oracle, which all shards
// share, or the shard's own log if no other shard has keys (docs/decisions/0014).
type revisionSource interface {
	// assign assigns revisions to all requests that need one. It returns false if the
	// worker must ask the oracle.
	assign(now wire.Instant, out *Output) bool
	// last returns the current revision, which reads get.
	last() kv.Revision
	// closable returns the highest allocated revision up to rev that may be closed.
	closable(rev kv.Revision) kv.Revision
	// commitRevision returns the revision for a commit record, and decided is called
	// when the record is proposed. undecided reports whether such a record is not
	// applied yet. No transaction is evaluated meanwhile, because its response could
	// contain a revision that may be lost.
	commitRevision(req *wire.Decide) kv.Revision
	decided(rev kv.Revision)
	undecided() bool
	// cleared is called when the last key of a range is deleted, at rev.
	cleared(rev kv.Revision)
	// appended is called with each entry that Raft appends to the log.
	appended(e *raftpb.Entry)
	stepDown()
}

// IsSelfSequenced reports whether the shard's revisions come from its own log, because
// it has all keys.
func (v *Revisions) IsSelfSequenced() bool {
	return v.cfg.SelfSequenced && HasOwnRevisions(&v.state.desc)
}

// HasOwnRevisions reports whether a shard of keys may number its writes without the oracle.
func HasOwnRevisions(d *placement.Descriptor) bool {
	return !d.Shared && len(d.Start) == 0 && d.End == nil
}

// chooseSource chooses between the two sources. The oracle takes over with the first
// split.
func (v *Revisions) chooseSource() {
	if v.IsSelfSequenced() {
		v.source = &ownLog{group: v.group, revisions: v, proposals: v.proposals}
	} else {
		v.source = sharedOracle{v.group}
	}
}

// sharedOracle takes revisions from the oracle, which all shards share. The worker asks
// the oracle, and so do the coordinators of transactions over several shards.
type sharedOracle struct{ *group }

func (sharedOracle) assign(wire.Instant, *Output) bool { return false }

func (s sharedOracle) last() kv.Revision {
	return max(s.state.applied.Revision, s.state.compacted)
}

func (sharedOracle) closable(rev kv.Revision) kv.Revision        { return rev }
func (sharedOracle) commitRevision(req *wire.Decide) kv.Revision { return req.Revision }
func (sharedOracle) decided(kv.Revision)                         {}
func (sharedOracle) undecided() bool                             { return false }
func (sharedOracle) cleared(kv.Revision)                         {}
func (sharedOracle) appended(*raftpb.Entry)                      {}
func (sharedOracle) stepDown()                                   {}

// ownLog gives a write the revision after the last one in the log. So there are no
// gaps but by a bump, even after a change of leader. Reads get the last committed revision: a
// later one may be lost with this leader, and another write would get the same revision.
type ownLog struct {
	*group
	revisions *Revisions
	proposals *proposals
	// decisions has the revisions of this leader's recently proposed commit records.
	decisions []decidedRevision
}

// decidedRevision is the revision of a commit record. index is the record's log index,
// 0 until Raft has appended it.
type decidedRevision struct {
	rev   kv.Revision
	index uint64
}

func (o *ownLog) assign(now wire.Instant, out *Output) bool {
	// A transaction that reads the past and writes needs a revision twice.
	v := o.revisions
	for _, ok := v.Needs(); ok; _, ok = v.Needs() {
		t, last := v.Reserve(now), o.lastProposed()
		v.assignReserved(now, t, last+1, o.last(), out)
		// If Raft refused the proposal, its revisions can be reused.
		v.lastAssigned = o.lastProposed()
	}
	return true
}

// last returns the last committed revision on a leader, even if it is not applied here
// yet: followers may have applied it, and served reads.
func (o *ownLog) last() kv.Revision {
	last := max(o.state.applied.Revision, o.state.compacted)
	if !o.role.serving || len(o.proposals.inflight)+len(o.decisions) == 0 {
		return last
	}
	commit := o.role.savedHard.commit // the newest commit index that raft has returned
	if commit == o.state.applied.Index {
		return last
	}
	for _, d := range o.decisions {
		if d.index != 0 && d.index <= commit {
			last = max(last, d.rev)
		}
	}
	for _, it := range o.proposals.inflight {
		switch {
		case it.term != o.role.term:
			continue
		case it.firstInEntry && (it.index == 0 || it.index > commit):
			return last
		}
		last = max(last, it.rev)
	}
	return last
}

// lastProposed returns the last revision in the leader's log.
func (o *ownLog) lastProposed() kv.Revision {
	last := kv.Revision(0)
	if n := len(o.decisions); n > 0 {
		last = o.decisions[n-1].rev
	}
	if list := o.proposals.inflight; len(list) > 0 && list[len(list)-1].term == o.role.term {
		return max(last, list[len(list)-1].rev)
	}
	return max(last, o.last())
}

// closable includes the compaction floor, which a recovered replica may be below.
func (o *ownLog) closable(rev kv.Revision) kv.Revision {
	return min(rev, max(o.state.applied.Revision, o.state.compacted))
}

// commitRevision returns the revision after the last one in the log.
func (o *ownLog) commitRevision(req *wire.Decide) kv.Revision {
	if req.Revision != 0 {
		return req.Revision
	}
	return o.lastProposed() + 1
}

// decided adds a revision, and drops the revisions whose records are applied.
func (o *ownLog) decided(rev kv.Revision) {
	o.decisions = slices.DeleteFunc(o.decisions, func(d decidedRevision) bool {
		return d.index != 0 && d.index <= o.state.applied.Index
	})
	o.decisions = append(o.decisions, decidedRevision{rev: rev})
}

func (o *ownLog) undecided() bool {
	return slices.ContainsFunc(o.decisions, func(d decidedRevision) bool {
		return d.index == 0 || d.index > o.state.applied.Index
	})
}

// cleared raises the last revision in the log: no other shard and no later entry has a
// revision up to rev.
func (o *ownLog) cleared(rev kv.Revision) {
	o.state.applied.Ordered = max(o.state.applied.Ordered, rev)
}

// appended records the index of an entry with this leader's revisions.
func (o *ownLog) appended(e *raftpb.Entry) {
	if !o.role.leader || e.GetTerm() != o.role.term || len(e.GetData()) == 0 {
		return
	}
	switch e.GetData()[0] {
	case kindDecide: // batches need the oracle
		o.decisionAppended(e)
	case kindEffects:
		seq, _ := binary.Uvarint(e.GetData()[1:])
		if i, ok := slices.BinarySearchFunc(o.proposals.inflight, seq, compareSeq); ok {
			o.proposals.inflight[i].index = e.GetIndex()
		}
	}
}

func (o *ownLog) decisionAppended(e *raftpb.Entry) {
	rec, err := decodeDecide(e.GetData()[1:])
	if err != nil || !rec.commit {
		return
	}
	for i := range o.decisions {
		if d := &o.decisions[i]; d.rev == rec.revision && d.index == 0 {
			d.index = e.GetIndex()
		}
	}
}

func (o *ownLog) stepDown() { o.decisions = nil }
