package replica

import (
	"time"

	"go.etcd.io/raft/v3"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A worker is crowded if it has more replicas than it could tick. Then no event may make all
// of them active at once:
//
//   - A leader becomes idle as soon as its followers can have agreed.
//   - It stays idle if it loses its lease, and goes on sending to silent followers. So a
//     node that has stalled needs no elections. Without the lease it asks a quorum for each
//     read, and becomes active if that does not answer.
//   - Replicas that need an election take turns. Raft is safe whenever it is ticked.

// SetCrowded reports whether the replica's worker is crowded.
func (g *group) SetCrowded(crowded bool) { g.role.crowded = crowded }

// askedFor is how long a request makes a replica's turn come first.
const askedFor = wire.Instant(time.Second)

// IsOutOfTouch reports whether this replica hears no leader, or has led for a while without
// hearing a majority. It is false for the system shard, for a leader with work left, and for a
// follower with reads that only a tick would end.
func (i *Idling) IsOutOfTouch(now wire.Instant) bool {
	switch {
	case i.on || i.cfg.Shard == kv.SystemShard:
		return false
	case i.role.leader:
		return i.members.ticks > i.electionTicks() && !i.hearsQuorum(now) &&
			!i.leaderLease.disabled && !i.isPending()
	}
	return !i.HearsLeader(now) && !i.closing.reads.pending()
}

// BeginSlot makes a follower campaign: it has waited long enough.
func (i *Idling) BeginSlot() {
	if i.raft.BasicStatus().RaftState == raft.StateCandidate {
		return // it would forget the votes so far
	}
	i.Campaign()
}

// IsAsked reports whether a request has come lately.
func (i *Idling) IsAsked(now wire.Instant) bool {
	return i.askedAt != 0 && now < i.askedAt+askedFor
}

// forgetSilent is called before a request for a vote. Raft would refuse it if it was not
// ticked since the last message of its leader, however long ago that was.
func (i *Idling) forgetSilent(now wire.Instant) {
	if !i.role.crowded || i.HearsLeader(now) {
		return
	}
	if err := i.raft.ForgetLeader(); err != nil {
		i.log.Debug("leader not forgotten", "error", err)
	}
}
