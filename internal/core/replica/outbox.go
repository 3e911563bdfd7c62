package replica

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// outbox delivers Raft's output: records to the log, and messages to other nodes.
// Messages that depend on a record wait until it is on stable storage.
type outbox struct {
	noops
	*group
	revisions *Revisions
	reads     *reads
	snapshots *Snapshots
	members   *Members
	idling    *Idling
	splits    *Splits
	locks     *locks
	// acked is the last acknowledgement to the leader since the last tick.
	acked ack
	// noticed has the commit index of the last MsgApp for each follower.
	noticed map[uint64]uint64
	// saves are the pending saves, in their order.
	saves []pendingSave
	syncs stopwatch.Syncs
	// unapplied are the entries in the batch that is not committed yet.
	unapplied []*raftpb.Message
	acks      ackCheck
}

// committed tells Raft which entries are applied.
func (o *outbox) committed(wire.Instant, *Output) {
	for _, m := range o.unapplied {
		for _, resp := range m.GetResponses() {
			o.mustStep(resp)
		}
	}
	o.unapplied = nil
	o.measureSyncs()
}

// measureSyncs notes whether the next entry to apply waits for the log.
func (o *outbox) measureSyncs() {
	i := slices.IndexFunc(o.saves, func(s pendingSave) bool { return s.first != 0 })
	o.syncs.Set(o.cfg.Clock, i >= 0 && o.saves[i].first <= o.state.applied.Index+1)
}

func (o *outbox) tick(wire.Instant, *Output) { o.acked = ack{} }

func (o *outbox) pending() bool { return len(o.saves)+len(o.unapplied) > 0 }

// save returns a record for the log, if there is anything to save, and keeps the
// messages to deliver after it.
func (o *outbox) save(now wire.Instant, m *raftpb.Message, out *Output) (Save, bool) {
	rec := raftlog.Record{Shard: o.cfg.Shard, Entries: m.GetEntries()}
	for _, e := range rec.Entries {
		o.revisions.source.appended(e)
		o.members.appended(e)
		o.acks.last = e.GetIndex()
	}
	if o.mustSaveHard(m) {
		rec.Hard = o.role.savedHard.proto()
	}
	var save Save
	done := pendingSave{responses: m.GetResponses()}
	if len(rec.Entries) > 0 {
		done.first = rec.Entries[0].GetIndex()
	}
	if snap := m.GetSnapshot(); !raft.IsEmptySnap(snap) {
		meta := snap.GetMetadata()
		rec.Reset = &raftlog.Position{Index: meta.GetIndex(), Term: meta.GetTerm()}
		save.Install = o.snapshots.take(meta.GetIndex())
		done.installed = true
		o.role.installing++
		o.reads.refuseAll(out) // the snapshot replaces their data
	}
	save.Record = rec
	empty := rec.Reset == nil && rec.Hard == nil && len(rec.Entries) == 0
	if empty && len(o.saves) == 0 {
		o.respond(now, done.responses, out)
		return save, false
	}
	o.saves = append(o.saves, done)
	return save, true
}

// saveChange saves the commit index after a change of members was applied. After a
// crash the group must not return to old voters, of which some may have deleted their
// replica.
func (o *outbox) saveChange(index uint64) Save {
	o.saves = append(o.saves, pendingSave{change: index})
	o.role.savedHard.dirty = false
	return Save{Record: raftlog.Record{Shard: o.cfg.Shard, Hard: o.role.savedHard.proto()}}
}

// mustSaveHard reports whether the hard state must be saved with m. If only the commit
// index has changed, it is saved with later entries, which spares a sync for each
// write: after a crash the leader sends the commit index again.
func (o *outbox) mustSaveHard(m *raftpb.Message) bool {
	kept, last := &o.role.savedHard, o.role.savedHard
	if m.GetTerm() != 0 {
		*kept = hardState{m.GetTerm(), m.GetVote(), m.GetCommit(), true}
	}
	alone := kept.term == last.term && kept.vote == last.vote &&
		len(m.GetEntries()) == 0 && raft.IsEmptySnap(m.GetSnapshot())
	if !kept.dirty || alone {
		return false
	}
	kept.dirty = false
	return true
}

// acknowledged reports whether m repeats the last acknowledgement since the last tick.
// After each write the leader sends the new commit index, which would cause a second
// acknowledgement. If one is lost, it is repeated after the next tick.
func (o *outbox) acknowledged(m *raftpb.Message) bool {
	said := ack{to: m.GetTo(), term: m.GetTerm(), index: m.GetIndex()}
	if m.GetReject() {
		said = ack{}
	}
	again := said != (ack{}) && said == o.acked
	o.acked = said
	return again
}

// isNoticeOnly reports whether m only tells a follower of a new commit index, and entries will
// follow as soon as they have revisions. They tell the same, and so does the next heartbeat.
// If Raft repeats m, it has another reason.
func (o *outbox) isNoticeOnly(m *raftpb.Message) bool {
	if o.noticed == nil {
		o.noticed = map[uint64]uint64{}
	}
	news := o.noticed[m.GetTo()] < m.GetCommit()
	o.noticed[m.GetTo()] = m.GetCommit()
	return news && len(m.GetEntries()) == 0 && o.revisions.unnumbered > 0
}

// respond delivers the messages that waited for a save, to Raft here and to other
// nodes.
func (o *outbox) respond(now wire.Instant, responses []*raftpb.Message, out *Output) {
	for _, m := range responses {
		if m.GetTo() == uint64(o.id) {
			o.mustStep(m)
			continue
		}
		o.send(now, m, out)
	}
}

// mustStep delivers a message that Raft sent to itself. Raft may refuse votes and
// acknowledgements of a removed replica.
func (o *outbox) mustStep(m *raftpb.Message) {
	if err := o.raft.Step(m); err != nil && !errors.Is(err, raft.ErrStepPeerNotFound) {
		o.broken(m.GetIndex(), "raft refuses its own %v: %v", m.GetType(), err)
	}
}

// send sends a message of Raft.
func (o *outbox) send(now wire.Instant, m *raftpb.Message, out *Output) {
	to, ok := o.locate(kv.ReplicaID(m.GetTo()))
	if !ok {
		return // removed meanwhile
	}
	msg := wire.Raft{Shard: o.cfg.Shard, Msg: m}
	switch m.GetType() {
	case raftpb.MsgSnap:
		o.snapshots.send(to, m, out)
		return
	case raftpb.MsgVote, raftpb.MsgPreVote:
		if o.refuseVote(now, m) || o.members.quarantine.on {
			return // its own vote is promised too, or it must not lead
		}
	case raftpb.MsgApp:
		if o.isNoticeOnly(m) {
			return
		}
	case raftpb.MsgAppResp:
		if o.acknowledged(m) {
			return
		}
	case raftpb.MsgHeartbeat:
		msg.Stamp = now
		if lease := o.cfg.Timing.Settings().Lease(); lease < timing.LeaseMax {
			msg.Lease = wire.Instant(lease)
		}
		if o.role.serving {
			if !o.responsive(now, to.ID) {
				msg.Followed, msg.Compacted = now < o.afterQuorum(followedFor), o.state.compacted
			}
			msg.Closed, msg.ClosedIndex = o.closed.upTo, o.state.applied.Index
			msg.Silences = o.locks.silences()
		}
	case raftpb.MsgHeartbeatResp:
		if o.members.IsAbsent() {
			return
		}
		msg.Stamp, msg.Idle = o.leaderLease.stamps[to.ID], o.idling.agrees()
		msg.Backlog = wire.Backlog{Copying: o.splits.isPreparing(), Counting: o.IsCounting()}
	}
	out.Sends = append(out.Sends, Send{To: to.Node, Message: wire.Message{Raft: &msg}})
}

// ack is an acknowledgement: the log is saved here up to index.
type ack struct{ to, term, index uint64 }

// pendingSave has the messages that Raft wants to be delivered after a Save.
type pendingSave struct {
	responses []*raftpb.Message
	installed bool
	// first is the index of the first entry, 0 if there is none.
	first uint64
	// change is the index of the member change whose commit the record saves.
	change uint64
}
