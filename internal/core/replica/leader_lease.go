package replica

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// leaderLease has both sides of the leader lease. It is modelled on YugabyteDB's, and
// unlike Raft's own it uses clocks.
//
// The leader: each heartbeat has its send time, which followers return, and the length of the
// lease. Once a quorum has returned times, none of these voters votes for another before the
// oldest of the times plus that length has passed on the voter's clock. So the leader holds the
// lease until then, less the drift, on its own clock. The voter: it refuses to vote for as long as
// the heartbeat says, whatever its own settings are, and for timing.LeaseMax after a restart.
// Before a transfer the leader gives up its lease for the rest of the term, so the new leader may
// be elected in spite of the promises.
type leaderLease struct {
	// acks has the newest send time that each replica returned in this term.
	acks map[kv.ReplicaID]wire.Instant
	// roundTrips has how long each replica took for its last answer in a shard that was not idle.
	roundTrips map[kv.ReplicaID]wire.Instant
	// disabled means that a transfer was started in this term.
	disabled bool
	// promised is the time until which this replica refuses to vote. hearsUntil is when its leader
	// counts as silent, which is later if the election timeout is long.
	promised, hearsUntil wire.Instant
	// asked is the length of the last promise, askedIn its term.
	asked   time.Duration
	askedIn uint64
	// stamps has the send times of the last heartbeats, to return.
	stamps map[kv.ReplicaID]wire.Instant
}

// renewPromise handles the send time and the lease of a heartbeat.
func (g *group) renewPromise(now wire.Instant, from kv.ReplicaID, m *wire.Raft) {
	if m.Stamp == 0 {
		return
	}
	l := &g.leaderLease
	if l.stamps == nil {
		l.stamps = map[kv.ReplicaID]wire.Instant{}
	}
	l.stamps[from] = m.Stamp
	g.promise(now, cmp.Or(time.Duration(m.Lease), timing.LeaseMax))
}

// promise makes this replica refuse to vote for a time.
func (g *group) promise(now wire.Instant, lease time.Duration) {
	l := &g.leaderLease
	l.asked, l.askedIn = lease, g.role.term
	l.promised = max(l.promised, now+wire.Instant(lease))
	l.hearsUntil = max(l.hearsUntil, now+wire.Instant(timing.LeaseOf(g.electionTimeout())))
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
	return g.afterQuorum(wire.Instant(g.cfg.Timing.Settings().Lease()))
}

// hearsQuorum reports whether a quorum has answered this leader lately. At a distance it does so
// without a lease.
func (g *group) hearsQuorum(now wire.Instant) bool {
	return now < g.afterQuorum(g.timeout(timing.Silence))
}

// afterQuorum returns when a span of time ends, less the drift, that began with the last heartbeat
// that a quorum has answered. It returns 0 once a transfer was started.
func (g *group) afterQuorum(span wire.Instant) wire.Instant {
	if g.leaderLease.disabled {
		return 0
	}
	switch sent := g.confirmedAt(); sent {
	case 0, math.MaxInt64:
		return sent
	default:
		return sent + timing.LessDrift(span)
	}
}

// confirmedAt returns the send time of the last heartbeat that a quorum has answered, or 0. No
// other replica had been elected by then, whatever the clocks have done since.
func (g *group) confirmedAt() wire.Instant {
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
	return stamps[len(stamps)-voters/2]
}

// HoldsLease reports whether no other replica can lead at now, if clocks drift no more
// than allowed. With ReadQuorum only a sole voter holds the lease, since that needs no clock.
func (g *group) HoldsLease(now wire.Instant) bool {
	mayHold := g.cfg.ReadMode == ReadLease || g.state.desc.Voters() == 1
	return g.role.serving && mayHold && now < g.leaseEnd()
}

// HearsLeader reports whether this replica leads, or has had a heartbeat lately.
func (g *group) HearsLeader(now wire.Instant) bool {
	return g.role.leader || now < g.leaderLease.hearsUntil
}

// refuseVote reports whether a promise forbids to vote in a message's election. The
// promise does not count if the leader itself started a transfer, as the candidate's
// context shows.
func (g *group) refuseVote(now wire.Instant, m *raftpb.Message) bool {
	return now < g.leaderLease.promised && !bytes.Equal(m.GetContext(), campaignTransfer)
}

// campaignTransfer is the context by which Raft marks the election after a transfer.
var campaignTransfer = []byte("CampaignTransfer")

// responsive reports whether a replica acknowledged a heartbeat lately.
func (g *group) responsive(now wire.Instant, id kv.ReplicaID) bool {
	stamp := g.leaderLease.acks[id]
	return stamp != 0 && now-stamp < g.timeout(timing.Silence)
}
