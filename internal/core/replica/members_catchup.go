package replica

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// catchUp reports whether a replica has caught up with its shard since it was opened.
// Before that it is incomplete: after a restart it lacks the writes made
// meanwhile, and in a new directory it lacks everything.
//
// It uses rounds (Ongaro's dissertation, 4.2.1). A round starts with the leader's
// applied index, and ends when that is applied here. After a short round few entries
// are missing. A replica that has caught up once counts as such even if it falls behind
// later: if all replicas fell behind at once, none would be left for requests.
type catchUp struct {
	done bool
	// upTo is the index that ends the current round, which began at since; 0 between
	// rounds.
	upTo  uint64
	since wire.Instant
}

// heard handles the leader's applied index.
func (a *catchUp) heard(now wire.Instant, index uint64) {
	if !a.done && a.upTo == 0 {
		a.upTo, a.since = index, now
	}
}

// applied is called after entries are applied. A round is short if it took less than
// roundMax.
func (a *catchUp) applied(now wire.Instant, index uint64, roundMax time.Duration) {
	if a.done || a.upTo == 0 || index < a.upTo {
		return
	}
	a.done = now-a.since < wire.Instant(roundMax)
	a.upTo = 0
}

// CaughtUp marks the replica as a full copy from the start.
func (m *Members) CaughtUp() { m.catchUp.done = true }

// HasCaughtUp reports whether the replica has caught up with a leader since it was opened.
func (m *Members) HasCaughtUp() bool { return m.catchUp.done }

// committed updates the replica's catch-up state, and takes an offer that waited for it.
func (m *Members) committed(now wire.Instant, _ *Output) {
	m.noteApplied(now)
	m.takeOffer(now)
}

func (m *Members) noteApplied(now wire.Instant) {
	m.catchUp.applied(now, m.state.applied.Index, m.cfg.Timing.Duration(timing.Silence))
}

// Joining reports whether this replica is incomplete of the shard yet: it has not
// caught up since it was opened, waits for its vote, or is quarantined.
func (m *Members) Joining() bool {
	self, ok := m.state.desc.On(m.cfg.Node)
	return !ok || self.ID != m.id || self.Learner && !m.isStandby(&self) || !m.catchUp.done ||
		m.quarantine.on
}

// isReplaced reports whether a replica's node has another directory now.
func (m *Members) isReplaced(rep *placement.Replica) bool {
	inc, known := m.peers[rep.Node]
	return known && inc != rep.Incarnation
}

// isFromOtherDirectory reports whether a node has answered for a replica that it has lost with
// its directory, as it does for one that waits for its first snapshot. Raft would count that
// towards a majority, and a leader that was replaced long ago would never step down.
func (m *Members) isFromOtherDirectory(answer *wire.Raft) bool {
	msg := answer.Msg
	if (msg.GetType() != raftpb.MsgHeartbeatResp || answer.Stamp != 0) &&
		(msg.GetType() != raftpb.MsgAppResp || !msg.GetReject() || msg.GetRejectHint() != 0) {
		return false
	}
	rep, ok := m.state.desc.Replica(kv.ReplicaID(msg.GetFrom()))
	return ok && m.isReplaced(&rep)
}

// respondsAnew reports whether a replica responds, and has done so to a heartbeat that was
// sent after the last news of another directory on any node.
func (m *Members) respondsAnew(now wire.Instant, id kv.ReplicaID) bool {
	return m.responsive(now, id) && m.peersAt != 0 && m.leaderLease.acks[id] >= m.peersAt
}

// canRemove reports whether a replica can be removed: a majority of the current voters
// responds, and so does a majority of the remaining ones. A removal that can't be
// committed would stay in the log. If the removed replica's directory came back, it
// could commit its own removal, and leave a shard without a majority. So a response
// counts only if its heartbeat was sent after that replica's node came with another
// directory. If the replica itself responds after that, its directory is back and it stays:
// its node's greeting is late.
func (m *Members) canRemove(now wire.Instant, id kv.ReplicaID) bool {
	voters, well, left, wellLeft := 0, 0, 0, 0
	for _, rep := range m.state.desc.Replicas {
		responds, replaced := m.respondsAnew(now, rep.ID), m.isReplaced(&rep)
		if rep.ID == id && replaced && responds {
			return false
		}
		if rep.Learner {
			continue
		}
		// Changes follow each other faster than a failure shows, so an older answer does not count.
		responds = responds && m.leaderLease.acks[rep.ID] >= m.change.at
		isWell := rep.ID == m.id || responds && !replaced
		voters++
		if isWell {
			well++
		}
		if rep.ID == id {
			continue
		}
		left++
		if isWell {
			wellLeft++
		}
	}
	return well >= voters/2+1 && wellLeft >= left/2+1
}
