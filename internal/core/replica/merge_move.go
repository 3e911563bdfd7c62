package replica

import (
	"bytes"
	"errors"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// After a merge, each replica of the taker moves what is stored under the giver's ID, in small
// steps: the lease index, the records, and the history. The records are the states of leases and
// the outcomes of transactions. Until they are moved, they are read and deleted under both IDs.

// unmoved has the positions at which moving continues.
type unmoved struct {
	leases, outcomes, history []byte
	state                     kv.LeaseID
	statesMoved               bool
}

// unmovedKey is the key of the taker's note that records are left to move. Its value names the
// giver. A snapshot replaces the note, and then the giver's records are out of date. So they are
// after an earlier version, which copied them at once.
func unmovedKey(taker kv.ShardID) []byte {
	return keyspace.MetaKey(nil, taker, keyspace.KindInherited, byte(keyspace.KindTaken))
}

// beginMoving notes that everything is left to move.
func (t *Taker) beginMoving(b engine.Batch) error {
	giver := t.state.desc.Merge.With
	t.setMoving(true)
	t.reshaping.recordsIn = giver
	return errors.Join(
		b.Set(takenKey(giver), []byte{takenUncopied}),
		b.Set(unmovedKey(t.cfg.Shard), appendShard(nil, giver)))
}

// load finds out what is left to move. If the keys came with a snapshot, it had the rest too.
func (t *Taker) load() error {
	t.took = false
	t.setMoving(false)
	if !t.state.desc.HasTaken() {
		return nil
	}
	giver := t.state.desc.Merge.With
	state, err := t.cfg.Engine.Get(takenKey(giver))
	if err == nil && bytes.Equal(state, []byte{takenUncopied}) {
		t.setMoving(true)
		return t.loadUnmoved(giver)
	}
	if !errors.Is(err, engine.ErrNotFound) {
		return err
	}
	if _, err := loadState(t.cfg.Engine, giver); errors.Is(err, ErrNoState) {
		return nil
	}
	return t.noteWhole(t.cfg.Engine.NewBatch(), giver)
}

func (t *Taker) loadUnmoved(giver kv.ShardID) error {
	note, err := t.cfg.Engine.Get(unmovedKey(t.cfg.Shard))
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	if bytes.Equal(note, appendShard(nil, giver)) {
		t.reshaping.recordsIn = giver
	}
	return err
}

// noteWhole records that nothing is left to move, and commits the batch.
func (t *Taker) noteWhole(b engine.Batch, giver kv.ShardID) error {
	if err := b.Set(takenKey(giver), []byte{takenWhole}); err != nil {
		return err
	}
	return b.Commit()
}

// setMoving says whether the giver's lease index and history are to be moved.
func (t *Taker) setMoving(on bool) {
	t.reshaping.converting, t.reshaping.movingLeases, t.unmoved = on, on, unmoved{}
	t.reshaping.snapshotAwaited, t.reshaping.recordsIn = false, 0
}

// hasWork reports whether work has something to do.
func (t *Taker) hasWork() bool { return t.reshaping.converting && t.role.installing == 0 }

// work moves the next entries. It reports whether there was anything to do.
func (t *Taker) work() bool {
	if !t.hasWork() {
		return false
	}
	giver := t.state.desc.Merge.With
	h := mvcc.Inherit{From: giver, To: t.cfg.Shard, Keys: t.state.desc.Range()}
	b, at, count := t.cfg.Engine.NewBatch(), &t.unmoved, t.splits.copiedMax()
	var err error
	switch {
	case t.reshaping.movingLeases:
		at.leases, err = h.MoveLeases(t.cfg.Engine, b, at.leases, count)
		t.reshaping.movingLeases = at.leases != nil
	case t.reshaping.recordsIn != 0:
		err = t.moveRecords(b, count)
	default:
		at.history, err = h.MoveHistory(t.cfg.Engine, b, at.history, count)
		t.reshaping.converting = at.history != nil
	}
	if err == nil && !t.reshaping.converting {
		err = t.noteWhole(b, giver)
		reclaimAll(t.cfg.Engine, keyspace.HistorySpan(giver, 0, 0))
	} else if err == nil {
		err = b.Commit()
	}
	if err != nil {
		t.broken(t.state.applied.Index, "move the entries of shard %v: %v", giver, err)
	}
	t.leases.states.committed()
	return true
}

// moveRecords moves up to count states of leases, or outcomes.
func (t *Taker) moveRecords(b engine.Batch, count int) (err error) {
	at := &t.unmoved
	if !at.statesMoved {
		at.state, err = t.leases.states.move(b, at.state, count)
		at.statesMoved = at.state == 0
		return err
	}
	if at.outcomes, err = t.decisions.move(b, at.outcomes, count); at.outcomes != nil {
		return err
	}
	t.reshaping.recordsIn = 0
	return errors.Join(err, b.Delete(unmovedKey(t.cfg.Shard)))
}
