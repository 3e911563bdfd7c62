package replica

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// outcome is the outcome of a transaction whose primary shard this is.
type outcome struct {
	txn      wire.TxnID
	state    wire.OutcomeState
	revision kv.Revision
	// prepareIndex is that of the locks which an abort has released here, 0 if there were none.
	prepareIndex uint64
	// unresolved means that some shards have not confirmed the outcome yet. The leader
	// that committed it has their parts in memory.
	unresolved bool
	parts      []wire.Part
	// since is when this leader first saw the outcome, asked when it last sent it to
	// other shards.
	since, asked wire.Instant
	// forgetting means that its deletion is proposed, forgotten that it is applied.
	forgetting, forgotten bool
}

func newOutcome(rec *decideRecord) outcome {
	o := outcome{txn: rec.txn, state: wire.OutcomeAborted}
	if rec.commit {
		o.state, o.revision = wire.OutcomeCommitted, rec.revision
		o.unresolved = len(rec.others) > 0
	} else if len(rec.others) > 0 {
		o.prepareIndex = rec.others[0].PrepareIndex
	}
	return o
}

// answers reports whether this is the outcome of a Decide. An abort of other locks, or of none, may
// come from a late duplicate of a Prepare, after the transaction's commit was forgotten.
func (o *outcome) answers(req *wire.Decide) bool {
	return o.state == wire.OutcomeCommitted || o.prepareIndex == req.PrepareIndex
}

// add adds an outcome.
func (d *decisions) add(rec *decideRecord) *outcome {
	if o := d.outcomes[rec.txn]; o != nil {
		*o, d.settled = newOutcome(rec), 0
		return o
	}
	o := new(newOutcome(rec))
	d.outcomes[rec.txn] = o
	if spare := d.lastAborts.exchange(o); spare != nil {
		d.order = append(d.order, spare)
	}
	return o
}

// outcomeOf returns the outcome of a transaction, nil if it has none.
func (d *decisions) outcomeOf(id wire.TxnID) *outcome {
	if o := d.outcomes[id]; o != nil || d.reshaping.recordsIn == 0 {
		return o
	}
	value, err := d.cfg.Engine.Get(txnKey(d.reshaping.recordsIn, keyspace.KindOutcome, id))
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	var rec *decideRecord
	if err == nil {
		rec, err = decodeGiven(value)
	}
	if err != nil {
		d.broken(d.state.applied.Index, "outcome of transaction %v: %v", id, err)
	}
	return new(newOutcome(rec))
}

// decodeGiven decodes an outcome of the source of a merge. Its parts are all applied.
func decodeGiven(value []byte) (*decideRecord, error) {
	rec, err := decodeDecide(value)
	if err == nil && rec.commit {
		rec.effect, rec.others = nil, nil
	}
	return rec, err
}

// move moves up to count outcomes from the source of a merge, from a position on. It returns the
// next position, nil after the last.
func (d *decisions) move(b engine.Batch, from []byte, count int) (next []byte, err error) {
	source := d.of(d.reshaping.recordsIn)
	return source.someRecords(keyspace.KindOutcome, from, count, func(_, value []byte) error {
		rec, err := decodeGiven(value)
		if err != nil {
			return err
		}
		d.add(rec)
		return errors.Join(
			b.Set(txnKey(d.cfg.Shard, keyspace.KindOutcome, rec.txn), appendDecide(nil, rec)),
			source.deleteRecord(b, keyspace.KindOutcome, rec.txn))
	})
}

// applyForget deletes outcomes that are no longer needed.
func (d *decisions) applyForget(b engine.Batch, _ *raftpb.Entry, body []byte) error {
	list, err := decodeForget(body)
	if err != nil {
		return err
	}
	for _, id := range list {
		if o := d.outcomes[id]; o != nil {
			o.forgotten = true
			d.lastAborts.remove(o) // only leaders of earlier versions forget these
			delete(d.outcomes, id)
		}
		err := d.deleteRecord(b, keyspace.KindOutcome, id)
		if source := d.reshaping.recordsIn; source != 0 && err == nil {
			err = b.Delete(txnKey(source, keyspace.KindOutcome, id))
		}
		if err != nil {
			return err
		}
	}
	// This runs at each tick on a long list. Forgotten outcomes are mostly at its front.
	for len(d.order) > 0 && d.order[0].forgotten {
		d.order[0] = nil
		d.order, d.settled = d.order[1:], max(d.settled-1, 0)
	}
	if len(d.order)+len(d.lastAborts) > len(d.outcomes) {
		isForgotten := func(o *outcome) bool { return o.forgotten }
		d.order, d.settled = slices.DeleteFunc(d.order, isForgotten), 0
	}
	return nil
}

// lastAborts has the abort with the highest ID of each series of tries. It stands for the lower
// ones, which may be forgotten.
//
// An aborted try must never take locks in its primary shard again, since it would commit without
// the shards that have released theirs. No time is long enough to rule that out: its coordinator
// may be paused, with its clock.
type lastAborts map[series]*outcome

// series is the IDs of a node that differ only in the last seriesBits. A worker counts up from a
// random ID, so a series belongs to one worker and one start of it.
type series wire.TxnID

const seriesBits = 24

func seriesOf(id wire.TxnID) series { return series{Node: id.Node, Seq: id.Seq >> seriesBits} }

// covers reports whether a try may have been aborted.
func (l lastAborts) covers(id wire.TxnID) bool {
	last := l[seriesOf(id)]
	return last != nil && id.Seq <= last.txn.Seq
}

// exchange keeps an outcome if it is the highest abort of its series. It returns the one that
// need not be kept, or nil.
func (l lastAborts) exchange(o *outcome) (spare *outcome) {
	if o.state != wire.OutcomeAborted || l.covers(o.txn) {
		return o
	}
	s := seriesOf(o.txn)
	spare, l[s] = l[s], o
	return spare
}

// remove removes an outcome if it is among them.
func (l lastAborts) remove(o *outcome) {
	if s := seriesOf(o.txn); l[s] == o {
		delete(l, s)
	}
}
