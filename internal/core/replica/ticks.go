package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// raftClock turns a worker's ticks into Raft's. Raft's timeouts are fixed numbers of ticks, so a
// longer election timeout skips some.
type raftClock struct {
	// elapsed is the time since Raft's last tick.
	elapsed time.Duration
	skipped int
	// openedIn is the term at the replica's start, 0 once it has had a leader.
	openedIn uint64
}

// timeout returns a timeout for this node's election timeout.
func (g *group) timeout(t timing.Timeout) wire.Instant { return g.cfg.Timing.Of(t) }

// electionTimeout suits the distance to the voters, and the leader's heartbeats. Until the first of
// its term, these count as the rarest.
func (g *group) electionTimeout() time.Duration {
	lease := g.leaderLease.asked
	if g.role.lead != 0 && g.leaderLease.askedIn != g.role.term {
		lease = timing.LeaseMax
	}
	election := max(g.cfg.Timing.Settings().ElectionTimeout(), timing.ElectionOf(lease))
	for _, r := range g.state.desc.Replicas {
		if !r.Learner {
			election = max(election, g.cfg.Timing.ElectionWith(r.Node))
		}
	}
	return election
}

// tickRaft ticks Raft, or skips the tick. A leader sends its heartbeats either way.
func (g *group) tickRaft() {
	c, election := &g.clock, g.electionTimeout()
	if g.role.lead != 0 {
		c.openedIn = 0
	}
	if c.openedIn == g.role.term { // a start need not wait: a pre-vote disturbs no leader
		election = min(election, timing.ElectionDefault)
	} else if voting := g.cfg.Timing.Voting(); voting > election && g.isVoting() {
		election = voting
	}
	interval := election / timing.ElectionTicks
	if c.elapsed += g.cfg.Timing.Settings().Tick(); c.elapsed >= interval {
		c.elapsed %= interval
		g.raft.Tick()
		return
	}
	if c.skipped++; g.role.leader && c.skipped%timing.HeartbeatTicks == 0 {
		beat := &raftpb.Message{Type: raftpb.MsgBeat.Enum(), From: new(raft.LocalApplyThread)}
		if err := g.raft.Step(beat); err != nil {
			g.broken(g.state.applied.Index, "raft refuses to send heartbeats: %v", err)
		}
	}
}

// isVoting reports whether the replica has voted, and waits for the result.
func (g *group) isVoting() bool {
	st := g.raft.BasicStatus()
	return st.Lead == 0 && st.GetVote() != 0 && st.RaftState != raft.StatePreCandidate
}

// electionTicks returns a worker's ticks in an election timeout, or in the default one if that is
// longer.
func (g *group) electionTicks() int {
	t := &g.cfg.Timing
	raftTick := t.Duration(timing.Timeout(timing.ElectionDefault / timing.ElectionTicks))
	return int(time.Duration(t.ElectionTicks) * raftTick / t.Settings().Tick())
}
