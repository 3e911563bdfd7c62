package replica

import (
	"bytes"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// leaderLease has both sides of the leader lease. It is modelled on YugabyteDB's, and
// unlike Raft's own it uses clocks.
//
// The leader: each heartbeat has its send time, which followers return. Once a quorum
// has returned times, none of these voters votes for another before the oldest of the
// times plus Lease has passed on the voter's clock. So the leader holds the lease until
// then, minus Drift, on its own clock. The voter: for Lease after a heartbeat, and
// after a restart, it refuses to vote. Before a transfer the leader gives up its lease
// for the rest of the term, so the new leader may be elected in spite of the promises.
type leaderLease struct {
	// acks has the newest send time that each replica returned in this term.
	acks map[kv.ReplicaID]wire.Instant
	// roundTrips has how long each replica took for its last answer in a shard that was not idle.
	roundTrips map[kv.ReplicaID]wire.Instant
	// disabled means that a transfer was started in this term.
	disabled bool
	// promised is the time until which this replica refuses to vote.
	promised wire.Instant
	// stamps has the send times of the last heartbeats, to return.
	stamps map[kv.ReplicaID]wire.Instant
}

// renewPromise handles the send time of a heartbeat: this replica refuses to vote for a
// while.
func (l *leaderLease) renewPromise(
	now wire.Instant, from kv.ReplicaID, s wire.Instant, d time.Duration,
) {
	if s == 0 {
		return
	}
	if l.stamps == nil {
		l.stamps = map[kv.ReplicaID]wire.Instant{}
	}
	l.stamps[from] = s
	l.promise(now, d)
}

func (l *leaderLease) promise(now wire.Instant, d time.Duration) {
	l.promised = max(l.promised, now+wire.Instant(d))
}

// acked handles a send time that a replica returned.
func (l *leaderLease) acked(from kv.ReplicaID, stamp wire.Instant) {
	if l.acks == nil {
		l.acks = map[kv.ReplicaID]wire.Instant{}
	}
	l.acks[from] = max(l.acks[from], stamp)
}

// timed records the round trip of a heartbeat that was sent at stamp.
func (l *leaderLease) timed(now wire.Instant, from kv.ReplicaID, stamp wire.Instant) {
	if l.roundTrips == nil {
		l.roundTrips = map[kv.ReplicaID]wire.Instant{}
	}
	if stamp != 0 {
		l.roundTrips[from] = now - stamp
	}
}

// lead is called when this replica becomes leader.
func (l *leaderLease) lead() {
	l.acks, l.disabled = nil, false
}

// leaseEnd returns the time until which this leader holds the lease.
func (g *group) leaseEnd() wire.Instant {
	if g.leaderLease.disabled {
		return 0
	}
	voters := g.state.desc.Voters()
	if voters == 1 {
		return math.MaxInt64
	}
	stamps := make([]wire.Instant, 0, 8)
	for _, rep := range g.state.desc.Replicas {
		if !rep.Learner && rep.ID != g.id {
			stamps = append(stamps, g.leaderLease.acks[rep.ID])
		}
	}
	slices.Sort(stamps)
	// Besides the leader a quorum needs voters/2 others: take those with the newest
	// times.
	oldest := stamps[len(stamps)-voters/2]
	if oldest == 0 {
		return 0
	}
	return oldest + wire.Instant(g.cfg.Timing.Lease-g.cfg.Timing.Drift)
}

// HoldsLease reports whether no other replica can lead at now, if clocks drift no more
// than allowed. With ReadQuorum it returns false.
func (g *group) HoldsLease(now wire.Instant) bool {
	return g.role.serving && g.cfg.ReadMode == ReadLease && now < g.leaseEnd()
}

// HearsLeader reports whether this replica leads, or has had a heartbeat within the lease's
// duration.
func (g *group) HearsLeader(now wire.Instant) bool {
	return g.role.leader || now < g.leaderLease.promised
}

// refuseVote reports whether a promise forbids to vote in a message's election. The
// promise does not count if the leader itself started a transfer, as the candidate's
// context shows.
func (g *group) refuseVote(now wire.Instant, m *raftpb.Message) bool {
	return now < g.leaderLease.promised && !bytes.Equal(m.GetContext(), campaignTransfer)
}

// campaignTransfer is the context by which Raft marks the election after a transfer.
var campaignTransfer = []byte("CampaignTransfer")

// responsive reports whether a replica acknowledged a heartbeat within the lease's
// duration.
func (g *group) responsive(now wire.Instant, id kv.ReplicaID) bool {
	stamp := g.leaderLease.acks[id]
	return stamp != 0 && now-stamp < wire.Instant(g.cfg.Timing.Lease)
}
