package replica

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Ready moves Raft's output into out, and reports whether there was any. If so, the
// worker commits out.Batch, calls Committed, and calls Ready again.
func (r *Replica) Ready(now wire.Instant, out *Output) bool {
	r.feed.answerWaiting(now, out)
	r.reads.advance(now, out)
	r.leaseIndex.proposeChanges(out)
	r.splits.advance(now, out)
	r.mergeSource.advance(now, out)
	r.mergeTarget.advance(now)
	r.outbox.answerFalseAck(now, out)
	if r.apply(out) {
		r.saveChange(out)
		return true // commit the batch first: a snapshot would lack applied entries
	}
	if !r.raft.HasReady() {
		return false
	}
	rd := r.raft.Ready()
	r.trackRole(rd, out)
	if slices.ContainsFunc(rd.Messages, isWork) {
		r.idling.use(now)
	}
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			if save, ok := r.outbox.save(now, m, out); ok {
				save.Replica = r
				out.Saves = append(out.Saves, save)
			}
		case raft.LocalApplyThread:
			r.applying.messages = append(r.applying.messages, m)
			r.apply(out)
			r.saveChange(out)
		default:
			r.outbox.send(now, m, out)
		}
	}
	r.snapshots.dropReceived()
	r.reads.takeReadStates(rd.ReadStates, out)
	return true
}

// isWork reports whether a message of Raft ends the idling of its sender. Those that confirm a
// read do not: Idling.Tick ends it if they get no answer.
func isWork(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp, raftpb.MsgReadIndexResp:
		return false
	}
	return true
}

// saveChange saves the commit of a change of members, if one was just applied.
func (r *Replica) saveChange(out *Output) {
	if change := r.members.takeChange(); change != 0 {
		save := r.outbox.saveChange(change)
		save.Replica = r
		out.Saves = append(out.Saves, save)
	}
}

// Committed is called after the commit of the batch that Ready wrote to.
func (r *Replica) Committed(now wire.Instant, out *Output) {
	r.derived.Committed(r.state.applied.Revision)
	for _, c := range r.components {
		c.committed(now, out)
	}
	if r.mergeSource.gave {
		r.refuseGiven(out)
	}
}

// Saved is called when the oldest Save is on stable storage.
func (r *Replica) Saved(now wire.Instant, out *Output) {
	done := r.outbox.saves[0]
	r.outbox.saves = r.outbox.saves[1:]
	r.outbox.measureSyncs()
	if done.installed {
		r.restored(out)
	}
	r.members.change.saved = max(r.members.change.saved, done.change)
	r.outbox.respond(now, done.responses, out)
}

// trackRole records a change of term, role or leader.
func (r *Replica) trackRole(rd raft.Ready, out *Output) {
	term := r.role.term
	if rd.HardState != nil && rd.HardState.GetTerm() != 0 {
		term = rd.HardState.GetTerm()
	}
	leader := r.role.leader
	if rd.SoftState != nil {
		r.role.lead = kv.ReplicaID(rd.SoftState.Lead)
		leader = rd.SoftState.RaftState == raft.StateLeader
	}
	if r.role.leader && (!leader || term != r.role.term) {
		r.stepDown(out)
	}
	begins := leader && (!r.role.leader || term != r.role.term)
	r.role.term, r.role.leader = term, leader
	if begins {
		r.log.Info("became leader", "term", term, event.Election)
		r.leaderLease.lead()
		r.leaseRecords.batch = 0
		r.revisions.lastAssigned = r.state.applied.Revision
		r.members.lead()
	}
}

// stepDown refuses the requests that only a leader can answer. Proposals stay until the
// log shows whether they were committed.
func (r *Replica) stepDown(out *Output) {
	r.log.Info("became follower", "term", r.role.term)
	r.role.leader, r.role.serving, r.backlogs = false, false, nil
	for _, c := range r.components {
		c.stepDown(out)
	}
}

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
	return waits || r.splits.waitsFor(e) || r.comparison.waitsFor(e)
}

func (r *Replica) applyOne(e *raftpb.Entry, out *Output) {
	if out.Batch == nil {
		out.Batch = r.shared.NewBatch()
	}
	err := r.applyEntry(mvcc.BatchOf(r.cfg.Shard, out.Batch), e)
	if err != nil && !r.Quarantine().absorbs(err) {
		r.broken(e.GetIndex(), "entry of term %d: %v", e.GetTerm(), err)
	}
	if err := r.samples.note(out.Batch, e); err != nil {
		r.broken(e.GetIndex(), "samples: %v", err)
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
