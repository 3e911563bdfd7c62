package replica

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Idling makes idle shards cheap. A node may have thousands, and ticking all their Raft
// groups, with a message a group for each heartbeat, would cost more than all requests.
// So the Raft group of an idle shard is not ticked, and the worker of the leader sends
// one wire.Heartbeats to each node for all of its idle shards. For each it does what a
// heartbeat of Raft does: the followers promise not to vote, which extends the leader
// lease, and close revisions.
//
//	leader:   active ──no work for IdleAfter, followers agree──> idle ──work, lease lost──> active
//	follower: active ──shared heartbeat──> idle ──message of Raft, silence──> active
//
// The replicas of a shard need not agree on whether it is idle. A leader that is active
// sends heartbeats of Raft, which make its followers active. A follower that can't be
// idle refuses the shared heartbeat, which makes the leader active. The replicas of a
// crowded worker stay idle longer: see idling_limit.go.
type Idling struct {
	noops
	*group
	members    *Members
	revisions  *Revisions
	closing    *Closing
	feed       *eventFeed
	decisions  *decisions
	components []component
	on         bool
	// usedAt is the time of the last message of Raft that was not a heartbeat, askedAt that
	// of the last request.
	usedAt, askedAt wire.Instant
	// agreed has the followers that could be idle when they last answered a heartbeat.
	agreed map[kv.ReplicaID]bool
	// tickedAt is the time of the last Tick.
	tickedAt wire.Instant
}

// On reports whether the shard is idle here: then Tick replaces Replica.Tick.
func (i *Idling) On() bool { return i.on }

// tick decides whether a leader becomes idle.
func (i *Idling) tick(now wire.Instant, _ *Output) {
	if i.role.leader {
		i.on = i.canBegin(now)
	}
}

func (i *Idling) stepDown(*Output) { i.on, i.agreed = false, nil }

func (i *Idling) canBegin(now wire.Instant) bool {
	after := i.timeout(timing.Timeout(i.cfg.Timing.IdleAfter))
	if i.role.crowded {
		after = min(after, i.timeout(timing.Silence/2))
	}
	return after != 0 && now >= i.usedAt+after && i.hearsQuorum(now) && i.canServe() &&
		!i.hasOracle() &&
		i.members.isSettled() && i.followersAgree(now-after) && !i.isPending() &&
		!i.decisions.isOld(now)
}

// hasOracle reports whether the shard's heartbeats may have to carry the default tenant's revision.
func (i *Idling) hasOracle() bool {
	return i.cfg.Shard == kv.SystemShard || i.revisions.IsSelfSequenced() && !i.cfg.Shard.IsTenant()
}

// close closes the revision of a shared heartbeat. That of a bundle is the default tenant's, so
// other tenants close no more than they have applied.
func (i *Idling) close(rev kv.Revision) { i.closed.advance(i.revisions.source.closable(rev)) }

// isPending reports whether a component has something to do, now or at a later tick.
func (i *Idling) isPending() bool { return slices.ContainsFunc(i.components, component.pending) }

// followersAgree reports whether all followers have the whole log and can be idle. It
// leaves out those that have been silent since a time: a shard can be idle while a node
// is down. When that node comes back, its replica sends a message of Raft.
func (i *Idling) followersAgree(since wire.Instant) bool {
	last := i.lastIndex()
	return last == i.state.applied.Index &&
		!slices.ContainsFunc(i.state.desc.Replicas, func(rep placement.Replica) bool {
			return rep.ID != i.id && i.leaderLease.acks[rep.ID] > since &&
				!(i.agreed[rep.ID] && i.members.match(rep.ID) == last)
		})
}

// agrees reports whether a follower could be idle.
func (i *Idling) agrees() bool {
	return i.cfg.Timing.IdleAfter != 0 && !i.role.leader && i.role.installing == 0 &&
		!i.members.Joining() && !i.isPending()
}

// answered records whether a follower that has answered a heartbeat could be idle.
func (i *Idling) answered(from kv.ReplicaID, agrees bool) {
	if i.agreed == nil {
		i.agreed = map[kv.ReplicaID]bool{}
	}
	i.agreed[from] = agrees
}

// use is called with each message of Raft but the answers to regular heartbeats, and when
// Raft does more than send these. The shard is not idle any more.
func (i *Idling) use(now wire.Instant) {
	i.usedAt = now
	i.end(now)
}

// End ends the idling of a replica that has got work without a message of Raft.
func (i *Idling) End(now wire.Instant) { i.use(now) }

// end makes Raft ticked again. If the leader has been silent, Raft first learns how
// much time has passed: otherwise the follower would refuse to vote for another
// election timeout. But if this node has stalled, heartbeats may be waiting for it.
func (i *Idling) end(now wire.Instant) {
	if !i.on {
		return
	}
	i.on = false
	stalled := now-i.tickedAt > i.timeout(timing.Silence/2)
	if !i.HearsLeader(now) && !stalled && !i.role.crowded {
		for range i.cfg.Timing.ElectionTicks {
			i.raft.Tick()
		}
	}
}

// Reconsider is called when the shard map or another node has changed: the leader may
// have work.
func (i *Idling) Reconsider() {
	if i.role.leader && i.on {
		i.on = i.members.isSettled() && !i.isPending()
	}
}

// Tick is called for an idle replica at the interval of heartbeats. allocated is a
// revision that the oracle has assigned, which a leader closes. It reports whether the
// shard is still idle. It is not if a follower no longer hears the leader, a leader no
// longer a majority, or there are outcomes to forget or requests to time out.
func (i *Idling) Tick(now wire.Instant, allocated kv.Revision, out *Output) bool {
	defer func() { i.tickedAt = now }()
	switch {
	case !i.on:
		return false
	case i.role.leader && (i.mustProbe(now) || i.hasWaitingRequest()):
		i.use(now)
		return false
	case i.role.leader && (!i.hearsQuorum(now) && !i.role.crowded || i.decisions.isOld(now)),
		!i.HearsLeader(now):
		i.end(now)
		return false
	case i.role.leader:
		i.members.now = now
		i.closing.ObserveAllocated(now, allocated)
	}
	if len(i.feed.waiting) > 0 || i.feed.buffer.on {
		i.feed.tick(now, out)
	}
	if reads := i.closing.reads; reads.pending() {
		reads.tick(now, out)
	}
	if len(i.closing.waiting) > 0 {
		i.closing.tick(now, out)
	}
	return true
}

// hasWaitingRequest reports whether a leader needs ticks for a request: to time it out, or to
// repeat the heartbeats that confirm a read.
func (i *Idling) hasWaitingRequest() bool {
	return i.askedAt >= i.tickedAt && i.isPending() || len(i.closing.reads.unconfirmed) > 0
}

// probeFactor times IdleAfter is how long a shard is idle at a time while a follower is
// silent.
const probeFactor = 5

// mustProbe reports whether Raft should try again to reach a silent follower. It may be
// one that can't send anything by itself, because it has no replica yet, or no vote.
func (i *Idling) mustProbe(now wire.Instant) bool {
	return !i.role.crowded && now >= i.usedAt+probeFactor*wire.Instant(i.cfg.Timing.IdleAfter) &&
		slices.ContainsFunc(i.state.desc.Replicas, func(rep placement.Replica) bool {
			return rep.ID != i.id && !i.responsive(now, rep.ID)
		})
}

// Takes reports whether a follower gets the heartbeats of an idle leader. One that is silent may
// have lost its replica, so mustProbe is preferred. A crowded leader has no time for probes.
func (i *Idling) Takes(now wire.Instant, id kv.ReplicaID) bool {
	return i.role.crowded || i.agreed[id] && i.responsive(now, id)
}

// Heartbeat returns an idle leader's heartbeat for one of its followers.
func (i *Idling) Heartbeat(to kv.ReplicaID) wire.Heartbeat {
	return wire.Heartbeat{
		Shard: i.cfg.Shard, Replica: to, Term: i.role.term, Index: i.state.applied.Index,
		Closed: i.closed.upTo,
	}
}

// Follows reports whether this replica can take the heartbeat of an idle leader. It can't if
// it lacks entries, follows another leader, or Raft has something to say. In the last case it
// may just have voted for another leader, which role does not show yet. Nor does it become idle
// with work left: the leader may have begun without its answer.
func (i *Idling) Follows(from kv.NodeID, h *wire.Heartbeat) bool {
	return !i.role.leader && h.Replica == i.id && h.Term == i.role.term && i.Leader() == from &&
		h.Index == i.state.applied.Index && i.role.installing == 0 && !i.members.Joining() &&
		!i.raft.HasReady() && (i.on || !i.isPending())
}

// Receive handles the heartbeat of an idle leader, and reports whether it follows it.
func (i *Idling) Receive(now wire.Instant, from kv.NodeID, h *wire.Heartbeat) bool {
	if !i.Follows(from, h) {
		return false
	}
	i.on = true
	i.promise(now, timing.LeaseMax)
	i.close(h.Closed)
	return true
}

// ReceiveAnswer handles a follower's answer to a heartbeat that was sent at stamp. If it
// refuses, the leader becomes active.
func (i *Idling) ReceiveAnswer(now, stamp wire.Instant, h *wire.Heartbeat) {
	if !i.role.leader || h.Term != i.role.term {
		return
	}
	if h.Refused {
		i.answered(h.Replica, false)
		i.use(now)
		return
	}
	i.leaderLease.acked(h.Replica, stamp)
}

// HasAnswers reports whether a request for events can be answered, because a revision
// was closed.
func (i *Idling) HasAnswers() bool {
	return slices.ContainsFunc(i.feed.waiting, func(fd *eventPoll) bool {
		wanted := fd.req.Want > fd.iter.After && fd.req.Want <= i.closed.upTo
		return wanted || fd.iter.After < min(i.closed.upTo, i.state.applied.Revision)
	})
}
