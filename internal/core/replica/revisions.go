package replica

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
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
	// source assigns the revisions, or tells that the oracle does.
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
