package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// clearings has the ranges that are being deleted in parts.
type clearings struct {
	noops
	*group
	locks     *locks
	queue     *queue
	revisions *Revisions
	decisions *decisions
}

// rangeClear is a range with many keys that a committed transaction deletes, all at one
// revision, in parts:
//
//	Prepare (locks, counts) ──> Decide, Resolve (an effect that clears) ──> clearing
//	   ┌─────────────────────────────────────────────────────────────────────┘
//	   └─> part ──> part ──> … ──> last part: the locks go
//
// Once the effect is applied, all keys are certain to be deleted: the leader finds the
// next ones, and proposes their deletions. The locks stay until the last part is
// applied. A read at or above the revision finds the range empty, one below it finds
// the old keys. A put waits until its own key is deleted, which gets priority
// (txn_clear_put.go). No revision at or above this one is closed before the end: watches
// and serializable reads see the whole deletion or none of it.
type rangeClear struct {
	rev kv.Revision
	// ranges has the range, and then those that the transaction clears after it. They read as empty
	// too, and puts into them wait for their turn.
	ranges []mvcc.ClearRange
	// put has the keys that were written in the range since.
	put *mvcc.KeySet
	// next is the start of the next part, as of the last applied entry. sub is the
	// number of its first deletion in the transaction.
	next []byte
	sub  uint32
	// ahead has this leader's proposals.
	ahead clearProposals
}

// clearProposals has the start of the next part to propose. open counts the proposed
// parts that are not applied yet. whole means that all parts are proposed.
type clearProposals struct {
	next  []byte
	sub   uint32
	open  int
	whole bool
	// dropped means that Raft refused the last proposal. It is repeated at the next
	// tick.
	dropped bool
	puts    clearPuts
}

const (
	// clearsOpenMax is how many parts of a range are proposed at a time.
	clearsOpenMax = 4
	// A part has clearShare of ClearedKeysMax keys, and about clearBytesMax at most.
	clearShare    = 4
	clearBytesMax = cost.SliceBytes / 10
)

func (c *rangeClear) keys() kv.Range { return c.ranges[0].Range }

// rewind drops the proposals: a new term continues from the applied state.
func (c *rangeClear) rewind() {
	c.ahead = clearProposals{next: c.next, sub: c.sub}
	c.ahead.puts.admitted = c.put.Len()
}

// rangesToClear returns the ranges that an effect clears. It refuses those that are not locked.
func (h *txnLocks) rangesToClear(rev kv.Revision, effect []byte) ([]mvcc.ClearRange, error) {
	if mvcc.IsMixed(effect) {
		m, err := mvcc.DecodeMixed(effect, rev)
		for _, r := range m.Ranges {
			covers := func(l kv.Range) bool { return l.ContainsRange(r.Range) }
			if r.Empty() || !slices.ContainsFunc(h.lockSet().written, covers) {
				return nil, fmt.Errorf("transaction %v clears %v without a lock", h.txn, r.Range)
			}
		}
		return m.Ranges, err
	}
	c, clears, err := mvcc.DecodeClear(effect)
	switch {
	case err != nil || !clears:
		return nil, err
	case len(h.locks) != 1 || !h.locks[0].Write:
		return nil, fmt.Errorf("transaction %v clears a range, but holds %v", h.txn, h.locks)
	}
	return []mvcc.ClearRange{{Range: h.locks[0].Range, Sub: c.Sub}}, nil
}

// begin starts to delete the first of some locked ranges.
func (cs *clearings) begin(
	b engine.Batch, h *txnLocks, rev kv.Revision, ranges []mvcc.ClearRange,
) error {
	h.clear = &rangeClear{
		rev: rev, ranges: ranges, put: new(mvcc.KeySet), next: ranges[0].Start, sub: ranges[0].Sub,
	}
	h.clear.rewind()
	cs.locks.retryDue = true // ranges can be read again
	cs.state.applied.Revision = max(cs.state.applied.Revision, rev)
	return cs.keep(b, h)
}

// len counts the ranges that are being cleared.
func (cs *clearings) len() int {
	n := 0
	for _, h := range cs.locks.order {
		if h.clear != nil {
			n++
		}
	}
	return n
}

// keep stores the progress of a range's deletion.
func (cs *clearings) keep(b engine.Batch, h *txnLocks) error {
	c := h.clear
	value := binary.AppendUvarint(appendTxn(nil, h.txn), uint64(c.rev))
	value = appendString(binary.AppendUvarint(value, uint64(c.sub)), c.next)
	if len(h.locks) > 1 || !c.keys().ContainsRange(h.locks[0].Range) {
		value = mvcc.AppendClearRanges(value, c.ranges)
	}
	return b.Set(txnKey(cs.cfg.Shard, keyspace.KindClearing, h.txn), value)
}

// load reads the ranges that are being deleted from the engine. The locks are loaded
// before.
func (cs *clearings) load() error { return cs.eachRecord(keyspace.KindClearing, cs.loadOne) }

func (cs *clearings) loadOne(_, value []byte) error {
	in := recordReader{rest: value}
	h := cs.locks.txns[in.txn()]
	c := &rangeClear{rev: in.revision(), sub: in.sub(), next: in.string()}
	var err error
	if len(in.rest) > 0 {
		c.ranges, in.rest, err = mvcc.DecodeClearRanges(in.rest)
	}
	if err := errors.Join(err, in.end("clearing")); err != nil || h == nil {
		return fmt.Errorf("%w: a range is cleared that nobody holds (%v)", kv.ErrCorrupt, err)
	}
	if len(c.ranges) == 0 {
		c.ranges = []mvcc.ClearRange{{Range: h.locks[0].Range}}
	}
	c.put, err = mvcc.KeysWritten(cs.cfg.Engine, cs.cfg.Shard, c.keys(), c.rev)
	c.rewind()
	h.clear = c
	return err
}

// hasWork reports whether work has something to do.
func (cs *clearings) hasWork() bool { return slices.ContainsFunc(cs.locks.order, cs.canPropose) }

func (cs *clearings) canPropose(h *txnLocks) bool {
	c := h.clear
	return c != nil && cs.canServe() && !cs.queue.writesPaused &&
		!c.ahead.whole && !c.ahead.dropped && c.ahead.open < clearsOpenMax
}

// left returns the rest of the range, from the next part to propose on.
func (h *txnLocks) left() mvcc.Clearing {
	c := h.clear
	return mvcc.Clearing{
		Keys: kv.Range{Start: c.ahead.next, End: c.keys().End}, Revision: c.rev,
		Sub: c.ahead.sub, Skip: c.ahead.puts.sent,
	}
}

// work proposes a part of the oldest range that can proceed, and reports whether there was one.
func (cs *clearings) work() bool {
	i := slices.IndexFunc(cs.locks.order, cs.canPropose)
	if i >= 0 {
		cs.propose(cs.locks.order[i])
	}
	return i >= 0
}

// propose proposes the next deletions.
func (cs *clearings) propose(h *txnLocks) {
	if cs.proposeWanted(h) {
		return
	}
	ahead := &h.clear.ahead
	part, next, err := mvcc.ReadClear(cs.cfg.Engine, h.left(), mvcc.ClearBounds{
		KeysMax: cs.partKeysMax(), BytesMax: clearBytesMax,
	})
	if err != nil {
		cs.broken(cs.state.applied.Index, "transaction %v: %v", h.txn, err)
	}
	data := appendClear([]byte{kindClear}, &clearRecord{txn: h.txn, next: next, part: part})
	if cs.proposePart(ahead, data, len(part.Writes)) {
		ahead.next, ahead.whole = next, next == nil
	}
}

func (cs *clearings) partKeysMax() int { return max(cs.cfg.Bounds.ClearedKeysMax/clearShare, 1) }

// proposePart proposes an entry with deletions, and reports whether Raft took it.
func (cs *clearings) proposePart(ahead *clearProposals, data []byte, deletions int) bool {
	if ahead.dropped = !cs.proposeEntry(data); ahead.dropped {
		return false
	}
	ahead.sub += uint32(deletions)
	ahead.open++
	return true
}

// clearRecord deletes a part of a range. next is the start of the following part, nil
// if there is none.
type clearRecord struct {
	txn  wire.TxnID
	next []byte
	part mvcc.Part
}

func appendClear(buf []byte, c *clearRecord) []byte {
	buf = appendString(appendTxn(buf, c.txn), c.next)
	return mvcc.AppendPart(buf, &c.part)
}

func decodeClear(data []byte) (*clearRecord, error) {
	in := recordReader{rest: data}
	c := &clearRecord{txn: in.txn(), next: in.string()}
	rest := in.rest
	in.rest = nil
	if err := in.end("clear"); err != nil {
		return nil, err
	}
	var err error
	c.part, err = mvcc.DecodePart(rest)
	return c, err
}

// apply deletes a part of a range. The last one releases the locks.
func (cs *clearings) apply(b engine.Batch, _ *raftpb.Entry, body []byte) error {
	rec, err := decodeClear(body)
	if err != nil {
		return err
	}
	h, err := cs.applyPart(b, rec.txn, rec.part)
	if err != nil {
		return err
	}
	c := h.clear
	if c.next = rec.next; !cs.role.serving {
		c.rewind() // another leader proposed it
	}
	if len(rec.next) > 0 {
		return cs.keep(b, h)
	}
	cs.noteGaps(c.keys(), c)
	if len(c.ranges) > 1 {
		return cs.begin(b, h, c.rev, c.ranges[1:])
	}
	h.clear = nil
	cs.revisions.source.cleared(c.rev)
	if err := cs.deleteRecord(b, keyspace.KindClearing, h.txn); err != nil {
		return err
	}
	return cs.decisions.applyRelease(b, h, &wire.Response{Outcome: &wire.Outcome{}})
}

// applyPart deletes the next keys of a range.
func (cs *clearings) applyPart(
	b engine.Batch, txn wire.TxnID, part mvcc.Part,
) (*txnLocks, error) {
	h := cs.locks.txns[txn]
	if h == nil || h.clear == nil {
		return nil, fmt.Errorf("transaction %v clears no range", txn)
	}
	c := h.clear
	if n := len(part.Subs); n > 0 {
		if part.Subs[0] != c.sub {
			return nil, fmt.Errorf("transaction %v goes on with deletion %d, the next is %d", txn,
				part.Subs[0], c.sub)
		}
		if err := cs.decisions.applyWrites(b, c.rev, part); err != nil {
			return nil, err
		}
		c.sub += uint32(n)
	}
	c.ahead.open--
	cs.locks.retryDue = cs.locks.retryDue || c.ahead.puts.wait
	c.ahead.puts.wait = false
	return h, nil
}

// emptyPartsMax bounds how many parts of a deleted range are recorded as empty.
const emptyPartsMax = 64

// noteGaps records that a range is empty, except for keys put there since.
func (cs *clearings) noteGaps(keys kv.Range, c *rangeClear) {
	noted := 0
	for gap := range c.put.Gaps(keys) {
		cs.derived.Emptied(gap, c.rev)
		if noted++; noted == emptyPartsMax {
			return
		}
	}
}
