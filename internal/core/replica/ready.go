package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Ready moves Raft's output into out, and reports whether there was any. If so, the
// worker commits out.Batch, calls Committed, and calls Ready again.
func (r *Replica) Ready(now wire.Instant, out *Output) bool {
	r.feed.answerWaiting(now, out)
	r.reads.askQuorum()
	r.followerReads.answerFollowers(now, out)
	r.followerReads.ask(now, out)
	r.followerReads.readClosed(now, out)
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
	r.reads.quorumConfirmed(rd.ReadStates, out)
	r.followerReads.answered(rd.ReadStates)
	return true
}

// isWork reports whether a message of Raft is more than a regular heartbeat.
func isWork(m *raftpb.Message) bool {
	switch m.GetType() {
	case raftpb.MsgHeartbeat, raftpb.MsgHeartbeatResp:
		return len(m.GetContext()) > 0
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
		r.log.Info("became leader", "term", term)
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
