package replica

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// applyQueue has the committed entries from Raft that are not applied yet. Entries stay
// here after a step only if one must wait.
type applyQueue struct {
	messages []*raftpb.Message
	// next is the next entry of the first message.
	next int
}

// apply writes committed entries to the batch, together with the new applied index
// (invariant 4). An entry contains effects, so it can't fail. It reports whether there were any.
func (r *Replica) apply(out *Output) bool {
	q, applied := &r.applying, false
	for len(q.messages) > 0 {
		m := q.messages[0]
		for ; q.next < len(m.GetEntries()); q.next++ {
			e := m.GetEntries()[q.next]
			if r.waitsFor(e) {
				r.putApplied(applied, out)
				return applied
			}
			applied = true
			r.applyOne(e, out)
		}
		r.outbox.unapplied = append(r.outbox.unapplied, m)
		q.messages, q.next, applied = q.messages[1:], 0, true
	}
	r.putApplied(applied, out)
	return applied
}

// waitsFor reports whether an entry can't be applied yet.
func (r *Replica) waitsFor(e *raftpb.Entry) bool {
	waits, err := r.mergeTarget.waitsFor(e)
	if err != nil {
		r.broken(e.GetIndex(), "entry of term %d: %v", e.GetTerm(), err)
	}
	return waits || r.splits.waitsFor(e)
}

func (r *Replica) applyOne(e *raftpb.Entry, out *Output) {
	if out.Batch == nil {
		out.Batch = r.cfg.Engine.NewBatch()
	}
	if err := r.applyEntry(out.Batch, e); err != nil {
		r.broken(e.GetIndex(), "entry of term %d: %v", e.GetTerm(), err)
	}
	r.state.applied.Index, r.state.applied.Term = e.GetIndex(), e.GetTerm()
	if r.role.leader && e.GetTerm() == r.role.term {
		r.role.serving = true
		r.members.catchUp.done = true
	}
}

// putApplied adds the applied index to the batch, if it has changed.
func (r *Replica) putApplied(changed bool, out *Output) {
	if !changed || out.Batch == nil {
		return
	}
	err := putApplied(out.Batch, r.cfg.Shard, keyspace.KindApplied, r.state.applied)
	if err != nil {
		r.broken(r.state.applied.Index, "applied state: %v", err)
	}
}

func (r *Replica) applyEntry(b engine.Batch, e *raftpb.Entry) error {
	r.proposals.dropSuperseded(e.GetTerm())
	switch {
	case e.GetType() == raftpb.EntryConfChange:
		return r.members.apply(b, e)
	case e.GetType() != raftpb.EntryNormal:
		return fmt.Errorf("entry type %v is unknown", e.GetType())
	case len(e.GetData()) == 0:
		return nil // a new leader's first entry, or a refused change of members
	case r.state.desc.HasGiven():
		return nil // another shard has the keys
	}
	kind, body := int(e.GetData()[0]), e.GetData()[1:]
	if kind >= len(r.appliers) || r.appliers[kind] == nil {
		return fmt.Errorf("payload kind %d is unknown", kind)
	}
	return r.appliers[kind](b, e, body)
}
