package replica

import (
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/mvcc"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/wire"
	"go.etcd.io/raft/v3/raftpb"
)

// Taker takes the keys of the next shard (merge.go).
type Taker struct {
	noops
	*group
	revisions  *Revisions
	decisions  *decisions
	leases     *leaseIndex
	feed       *eventFeed
	compaction *Compaction
	splits     *Splits
	members    *Members
	// planned is the number of the planned merge into this shard, 0 for none, and
	// version the version of the map.
	planned, version uint64
	// took tells that the keys were just taken.
	took     bool
	unmoved  unmoved
	proposed mergeProposal
	// reported has the directories with the keys on stable storage.
	reported map[kv.NodeID]kv.Incarnation
}

// unmoved has the positions at which moving the other shard's lease index and history continues.
type unmoved struct{ leases, history []byte }

// Plan sets the number of the planned merge into this shard, 0 for none, and the map's
// version.
func (t *Taker) Plan(number, version uint64) { t.planned, t.version = number, version }

func (t *Taker) pending() bool { return t.planned != 0 || t.hasWork() }

func (t *Taker) stepDown(*Output) { t.proposed, t.reported = mergeProposal{}, nil }

// submit handles a request from the other shard, which repeats it until the answer is
// an outcome.
func (t *Taker) submit(now wire.Instant, from Origin, req *wire.Merge, out *Output) {
	d := &t.state.desc
	giver, err := placement.Descriptor{}, error(nil)
	if req.Step != wire.MergeTaken {
		giver, err = placement.DecodeDescriptor(req.Descriptor)
	}
	begun := d.Merge != nil && d.Merge.Number == req.Number && !d.Merge.Gives
	done := begun && d.Merge.Done
	switch {
	case err != nil:
		t.fail(from, err, out)
		return
	case !t.canServe():
		done = false
	case req.Step == wire.MergeTaken:
		if done {
			t.report(req.Node, req.Incarnation)
		}
		done = true
	case req.Step == wire.MergePrepare && begun:
		done = d.SamePlaces(&giver)
	case begun && !done:
		t.propose(now, mergeRecord{step: mergeTake, number: req.Number})
	case !begun && t.members.isWhole(now) && d.SamePlaces(&giver) && !t.splits.cleaning.on:
		t.propose(now, mergeRecord{
			step: mergeBegin, number: req.Number, with: req.From, epoch: d.MemberEpoch,
		})
	}
	if !done {
		t.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
		return
	}
	t.answer(from, &wire.Response{Outcome: &wire.Outcome{}}, out)
}

func (t *Taker) report(node kv.NodeID, inc kv.Incarnation) {
	if t.reported == nil {
		t.reported = map[kv.NodeID]kv.Incarnation{}
	}
	t.reported[node] = inc
}

// IsEverywhere reports whether this leader knows that all replicas have the taken keys:
// they have reported so, or were added later.
func (t *Taker) IsEverywhere() bool {
	d := &t.state.desc
	return t.role.serving && d.HasTaken() &&
		!slices.ContainsFunc(d.Replicas, func(r placement.Replica) bool {
			inc, ok := t.reported[r.Node]
			return r.ID < d.Merge.NextReplica && (!ok || inc != r.Incarnation)
		})
}

// propose proposes an entry, unless it has just done so.
func (t *Taker) propose(now wire.Instant, m mergeRecord) {
	if t.proposed.isDue(now, &m) && t.proposeEntry(appendMerge(&m)) {
		t.proposed = mergeProposal{m.step, m.number, now}
	}
}

// advance ends an aborted merge, so that replicas can change again. The map drops the
// merge once the abort is certain; a map from before the merge does not count.
func (t *Taker) advance(now wire.Instant) {
	m := t.state.desc.Merge
	if m != nil && !m.Gives && !m.Done && t.role.serving && t.version >= m.Number &&
		t.planned != m.Number {
		t.propose(now, mergeRecord{step: mergeGiveUp, number: m.Number})
	}
}

// waitsFor reports whether an entry can't be applied yet: it takes keys that the other
// shard's replica on this node has not given yet, or this replica must first delete old
// data of these keys from before a split.
func (t *Taker) waitsFor(e *raftpb.Entry) (bool, error) {
	if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 || e.GetData()[0] != kindMerge {
		return false, nil
	}
	m, err := decodeMerge(e.GetData()[1:])
	d := &t.state.desc
	if err != nil || m.step != mergeTake || !m.isUnderWay(d) || d.Merge.Gives {
		return false, err
	}
	giver, err := loadState(t.cfg.Engine, d.Merge.With)
	if errors.Is(err, ErrNoState) {
		return true, nil
	}
	given := giver.desc.HasGiven() && giver.desc.Merge.Number == m.number
	return !given || t.splits.cleaning.on, err
}

// take adds the giver's state to this shard's.
func (t *Taker) take(b engine.Batch, e *raftpb.Entry) error {
	giver, err := loadState(t.cfg.Engine, t.state.desc.Merge.With)
	if err != nil {
		return err
	}
	if err := t.takeRecords(b, t.of(giver.desc.Shard)); err != nil {
		return err
	}
	t.state.applied.Revision = max(t.state.applied.Revision, giver.applied.Revision)
	if giver.compacted > t.state.compacted {
		t.state.compacted = giver.compacted
		err := putApplied(b, t.cfg.Shard, keyspace.KindCompacted, keyspace.Applied{
			Index: e.GetIndex(), Term: e.GetTerm(), Revision: giver.compacted,
		})
		if err != nil {
			return err
		}
	}
	t.state.desc = t.state.desc.Take(&giver.desc)
	t.revisions.chooseSource()
	t.takeCounts()
	t.took, t.reported = true, nil
	t.setMoving(true)
	t.Postpone()
	if err := b.Set(takenKey(giver.desc.Shard), []byte{takenUncopied}); err != nil {
		return err
	}
	return putDescriptor(b, t.state.desc)
}

// takeRecords takes over the states of leases, and the outcomes of transactions over
// several shards, whose parts in other shards are applied already.
func (t *Taker) takeRecords(b engine.Batch, giver *group) error {
	if err := t.leases.states.take(b, giver); err != nil {
		return err
	}
	return giver.eachRecord(keyspace.KindOutcome, func(_, value []byte) error {
		rec, err := decodeDecide(value)
		if err != nil {
			return err
		}
		rec.effect, rec.others = nil, nil
		t.decisions.add(rec)
		return b.Set(txnKey(t.cfg.Shard, keyspace.KindOutcome, rec.txn), appendDecide(nil, rec))
	})
}

// committed adjusts the replica's memory to the larger range.
func (t *Taker) committed(_ wire.Instant, out *Output) {
	if !t.took {
		return
	}
	t.took, out.FlushSoon = false, true
	t.log.Info("has taken the keys of another shard", "from", t.state.desc.Merge.With)
	t.recent.Clear(t.state.applied.Revision)
	if t.feed.buffer.on { // which lacks the events of the other shard
		t.feed.buffer.start(t.state.applied.Revision, t.feed.buffer.bytesMax)
	}
	t.compaction.sweep.restart(t.state.compacted)
}

// load finds out whether history is left to copy. If the keys came with a snapshot, it
// had the history too.
func (t *Taker) load() error {
	t.took = false
	t.setMoving(false)
	if !t.state.desc.HasTaken() {
		return nil
	}
	giver := t.state.desc.Merge.With
	state, err := t.cfg.Engine.Get(takenKey(giver))
	if !errors.Is(err, engine.ErrNotFound) {
		t.setMoving(err == nil && len(state) == 1 && state[0] == takenUncopied)
		return err
	}
	if _, err := loadState(t.cfg.Engine, giver); errors.Is(err, ErrNoState) {
		return nil
	}
	return t.noteWhole(t.cfg.Engine.NewBatch(), giver)
}

// noteWhole records that nothing is left to copy, and commits the batch.
func (t *Taker) noteWhole(b engine.Batch, giver kv.ShardID) error {
	if err := b.Set(takenKey(giver), []byte{takenWhole}); err != nil {
		return err
	}
	return b.Commit()
}

// setMoving says whether the other shard's lease index and history are to be moved.
func (t *Taker) setMoving(on bool) {
	t.role.converting, t.role.movingLeases, t.unmoved = on, on, unmoved{}
	t.role.snapshotAwaited = false
}

// hasWork reports whether work has something to do.
func (t *Taker) hasWork() bool { return t.role.converting && t.role.installing == 0 }

// work moves some entries of the other shard's lease index, for which leases wait, and then of its
// history. It reports whether there was anything to do.
func (t *Taker) work() bool {
	if !t.hasWork() {
		return false
	}
	giver := t.state.desc.Merge.With
	h := mvcc.Inherit{From: giver, To: t.cfg.Shard, Keys: t.state.desc.Range()}
	b, at := t.cfg.Engine.NewBatch(), &t.unmoved
	var err error
	if t.role.movingLeases {
		at.leases, err = h.MoveLeases(t.cfg.Engine, b, at.leases, t.splits.copiedMax())
		t.role.movingLeases = at.leases != nil
	} else {
		at.history, err = h.MoveHistory(t.cfg.Engine, b, at.history, t.splits.copiedMax())
		t.role.converting = at.history != nil
	}
	if err == nil && !t.role.converting {
		err = t.noteWhole(b, giver)
	} else if err == nil {
		err = b.Commit()
	}
	if err != nil {
		t.broken(t.state.applied.Index, "move the history of shard %v: %v", giver, err)
	}
	return true
}
