package replica

import (
	"bytes"
	"errors"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// After a merge, each replica of the target moves what is stored under the source's ID, in small
// steps: the lease index, the records, and the history. The records are the states of leases and
// the outcomes of transactions. Until they are moved, they are read and deleted under both IDs.

// unmoved has the positions at which moving continues.
type unmoved struct {
	leases, outcomes, history []byte
	state                     kv.LeaseID
	statesMoved               bool
}

// unmovedKey is the key of the target's note that records are left to move. Its value names the
// source. A snapshot replaces the note, and then the source's records are out of date. They are
// also out of date if an earlier release did the merge, because that copied them at once.
func unmovedKey(target kv.ShardID) []byte {
	return keyspace.MetaKey(nil, target, keyspace.KindInherited, byte(keyspace.KindTaken))
}

// beginMoving notes that everything is left to move.
func (t *MergeTarget) beginMoving(b engine.Batch) error {
	source := t.state.desc.Merge.With
	t.setMoving(true)
	t.reshaping.recordsIn = source
	return errors.Join(
		b.Set(takenKey(source), []byte{takenUncopied}),
		b.Set(unmovedKey(t.cfg.Shard), appendShard(nil, source)))
}

// load finds out what is left to move. If the keys came with a snapshot, it had the rest too.
func (t *MergeTarget) load() error {
	t.took = false
	t.setMoving(false)
	if !t.state.desc.HasTaken() {
		return nil
	}
	source := t.state.desc.Merge.With
	state, err := t.cfg.Engine.Get(takenKey(source))
	if err == nil && bytes.Equal(state, []byte{takenUncopied}) {
		t.setMoving(true)
		return t.loadUnmoved(source)
	}
	if !errors.Is(err, engine.ErrNotFound) {
		return err
	}
	if _, err := loadState(t.cfg.Engine, source); errors.Is(err, ErrNoState) {
		return nil
	}
	return t.noteWhole(t.cfg.Engine.NewBatch(), source)
}

func (t *MergeTarget) loadUnmoved(source kv.ShardID) error {
	note, err := t.cfg.Engine.Get(unmovedKey(t.cfg.Shard))
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	if bytes.Equal(note, appendShard(nil, source)) {
		t.reshaping.recordsIn = source
	}
	return err
}

// noteWhole records that nothing is left to move, and commits the batch.
func (t *MergeTarget) noteWhole(b engine.Batch, source kv.ShardID) error {
	if err := b.Set(takenKey(source), []byte{takenWhole}); err != nil {
		return err
	}
	return b.Commit()
}

// setMoving says whether the source's lease index and history are to be moved.
func (t *MergeTarget) setMoving(on bool) {
	t.reshaping.converting, t.reshaping.movingLeases, t.unmoved = on, on, unmoved{}
	t.reshaping.snapshotAwaited, t.reshaping.recordsIn = false, 0
}

// hasWork reports whether work has something to do.
func (t *MergeTarget) hasWork() bool { return t.reshaping.converting && t.role.installing == 0 }

// work moves the next entries. It reports whether there was anything to do.
func (t *MergeTarget) work() bool {
	if !t.hasWork() {
		return false
	}
	source := t.state.desc.Merge.With
	h := mvcc.Inherit{From: source, To: t.cfg.Shard, Keys: t.state.desc.Range()}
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
		err = t.noteWhole(b, source)
		reclaimAll(t.cfg.Engine, keyspace.HistorySpan(source, 0, 0))
	} else if err == nil {
		err = b.Commit()
	}
	if err != nil {
		t.broken(t.state.applied.Index, "move the entries of shard %v: %v", source, err)
	}
	t.leases.states.committed()
	return true
}

// moveRecords moves up to count states of leases, or outcomes.
func (t *MergeTarget) moveRecords(b engine.Batch, count int) (err error) {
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
