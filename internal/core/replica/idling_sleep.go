package replica

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// An idle replica may sleep: its worker then calls neither Tick nor Receive, and sends or
// takes the heartbeats for it. Before the replica gets any other input, Acked and Resume
// bring it to the state that these calls would have led to.

// CanSleep reports whether Tick has nothing to do but check the heartbeats and close
// revisions, and no request is likely to come soon.
func (i *Idling) CanSleep(now wire.Instant) bool {
	asked := i.askedAt != 0 && now < i.askedAt+wire.Instant(i.cfg.Timing.IdleAfter)
	return i.on && !asked &&
		!i.feed.buffer.on && len(i.feed.waiting)+len(i.closing.waiting) == 0 &&
		!(i.role.leader && len(i.decisions.order) > 0)
}

// Followers returns the nodes that answer this leader's heartbeats, ascending. It reports
// false unless the leader is certain to hold its lease while all of them answer.
func (i *Idling) Followers(now wire.Instant) (nodes []kv.NodeID, ok bool) {
	if !i.canServe() {
		return nil, false
	}
	for _, rep := range i.state.desc.Replicas {
		if rep.ID != i.id && i.Takes(now, rep.ID) && i.responsive(now, rep.ID) {
			nodes = append(nodes, rep.Node)
		}
	}
	slices.Sort(nodes)
	all := len(i.state.desc.Replicas)
	return nodes, len(nodes) >= all/2 && i.state.desc.Voters() == all && now < i.leaseEnd()
}

// Acked tells a sleeping leader that its follower on a node has taken the heartbeat that was
// sent at stamp.
func (i *Idling) Acked(node kv.NodeID, stamp wire.Instant) {
	if rep, ok := i.state.desc.On(node); ok {
		i.leaderLease.acked(rep.ID, stamp)
	}
}

// Resume ends the sleep. tickedAt is the time of the last tick, heardAt that of the last
// heartbeat to a follower, and closed the revision that the heartbeats have closed.
func (i *Idling) Resume(tickedAt, heardAt wire.Instant, closed kv.Revision) {
	i.tickedAt = tickedAt
	i.close(closed)
	if i.role.leader {
		i.members.now = tickedAt
		return
	}
	i.promise(heardAt, timing.LeaseMax)
}
