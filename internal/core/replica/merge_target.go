package replica

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// MergeTarget takes the keys of the next shard (merge.go).
type MergeTarget struct {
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
	// took means that the keys were just taken.
	took     bool
	unmoved  unmoved
	proposed mergeProposal
	// reported has the directories with the keys on stable storage.
	reported map[kv.NodeID]kv.Incarnation
}

// Plan sets the number of the planned merge into this shard, 0 for none, and the map's
// version.
func (t *MergeTarget) Plan(number, version uint64) { t.planned, t.version = number, version }

func (t *MergeTarget) pending() bool { return t.planned != 0 || t.hasWork() }

func (t *MergeTarget) stepDown(*Output) { t.proposed, t.reported = mergeProposal{}, nil }

// submit handles a request from the other shard, which repeats it until the answer is
// an outcome.
func (t *MergeTarget) submit(now wire.Instant, from Origin, req *wire.Merge, out *Output) {
	d := &t.state.desc
	source, err := placement.Descriptor{}, error(nil)
	if req.Step != wire.MergeTaken {
		source, err = placement.DecodeDescriptor(req.Descriptor)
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
		done = d.SamePlaces(&source)
	case begun && !done && t.planned == req.Number: // a late request may have begun an old merge
		t.propose(now, mergeRecord{step: mergeTake, number: req.Number})
	case !begun && t.members.isWhole(now) && d.SamePlaces(&source) && !t.splits.cleaning.on:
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

func (t *MergeTarget) report(node kv.NodeID, inc kv.Incarnation) {
	if t.reported == nil {
		t.reported = map[kv.NodeID]kv.Incarnation{}
	}
	t.reported[node] = inc
}

// IsEverywhere reports whether this leader knows that all replicas have the taken keys:
// they have reported so, or were added later.
func (t *MergeTarget) IsEverywhere() bool {
	d := &t.state.desc
	return t.role.serving && d.HasTaken() &&
		!slices.ContainsFunc(d.Replicas, func(r placement.Replica) bool {
			inc, ok := t.reported[r.Node]
			return r.ID < d.Merge.NextReplica && (!ok || inc != r.Incarnation)
		})
}

// propose proposes an entry, unless it has just done so.
func (t *MergeTarget) propose(now wire.Instant, m mergeRecord) {
	if t.proposed.isDue(now, &m, &t.cfg.Timing) && t.proposeEntry(appendMerge(&m)) {
		t.proposed = mergeProposal{m.step, m.number, now}
	}
}

// advance ends an aborted merge, so that replicas can change again. The map drops the
// merge once the abort is certain; a map from before the merge does not count.
func (t *MergeTarget) advance(now wire.Instant) {
	m := t.state.desc.Merge
	if m != nil && !m.Gives && !m.Done && t.role.serving && t.version >= m.Number &&
		t.planned != m.Number {
		t.propose(now, mergeRecord{step: mergeGiveUp, number: m.Number})
	}
}

// waitsFor reports whether an entry can't be applied yet: it takes keys that the other
// shard's replica on this node has not given yet, or this replica must first delete old
// data of these keys from before a split.
func (t *MergeTarget) waitsFor(e *raftpb.Entry) (bool, error) {
	if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 || e.GetData()[0] != kindMerge {
		return false, nil
	}
	m, err := decodeMerge(e.GetData()[1:])
	d := &t.state.desc
	if err != nil || m.step != mergeTake || !m.isUnderWay(d) || d.Merge.Gives {
		return false, err
	}
	source, err := loadState(t.cfg.Engine, d.Merge.With)
	if errors.Is(err, ErrNoState) {
		return true, nil
	}
	given := source.desc.HasGiven() && source.desc.Merge.Number == m.number
	return !given || t.splits.cleaning.on, err
}

// WaitsForKeysOf reports whether the next entry to apply takes the keys of source, and has to wait.
func (r *Replica) WaitsForKeysOf(source kv.ShardID) bool {
	d, q := &r.state.desc, &r.applying
	if !d.IsFixed() || d.Merge.With != source || len(q.messages) == 0 {
		return false
	}
	rest := q.messages[0].GetEntries()[q.next:]
	if len(rest) == 0 {
		return false
	}
	waits, _ := r.mergeTarget.waitsFor(rest[0]) // apply reports the error
	return waits
}

// take adds the source's state to this shard's.
func (t *MergeTarget) take(b engine.Batch, e *raftpb.Entry) error {
	source, err := loadState(t.cfg.Engine, t.state.desc.Merge.With)
	if err != nil {
		return err
	}
	t.state.applied.Revision = max(t.state.applied.Revision, source.applied.Revision)
	if source.compacted > t.state.compacted {
		t.state.compacted = source.compacted
		err := putApplied(b, t.cfg.Shard, keyspace.KindCompacted, keyspace.Applied{
			Index: e.GetIndex(), Term: e.GetTerm(), Revision: source.compacted,
		})
		if err != nil {
			return err
		}
	}
	t.state.desc = t.state.desc.Take(&source.desc)
	t.revisions.chooseSource()
	t.mergeDerived()
	t.took, t.reported = true, nil
	t.Postpone()
	return errors.Join(t.members.quarantine.takeFrom(&source.desc), t.beginMoving(b),
		putDescriptor(b, t.state.desc))
}

// committed adjusts the replica's memory to the larger range.
func (t *MergeTarget) committed(_ wire.Instant, out *Output) {
	if !t.took {
		return
	}
	t.took, out.FlushSoon = false, true
	t.log.Info("has taken the keys of another shard", "from", t.state.desc.Merge.With,
		event.Merge, event.Subject(t.state.desc.Merge.With))
	if t.feed.buffer.on { // which lacks the events of the other shard
		t.feed.buffer.start(t.state.applied.Revision, t.feed.buffer.bytesMax)
	}
	t.compaction.sweep.restart(t.state.compacted)
}
