package worker

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// idleShards ticks the replicas of idle shards, and sends and receives the heartbeats of
// their leaders: see replica.Idling.
type idleShards struct {
	cfg       *Config
	replicas  *Replicas
	revisions *Revisions
	effects   *Effects
	out       *replica.Output
	// list has the idle replicas that are awake. sent and heard have those that sleep.
	list  []*replica.Replica
	sent  sentBundles
	heard heardBundles
	// ticks counts the ticks. tickedAt is the time of the last one for idle replicas.
	ticks    int
	tickedAt wire.Instant
	// heartbeats are for the other nodes, in the order of the first for each.
	heartbeats []heartbeatsTo
}

type heartbeatsTo struct {
	node kv.NodeID
	*wire.Heartbeats
}

// connect creates the parts.
func (s *idleShards) connect() {
	s.sent = sentBundles{
		idle: s, byID: map[uint64]*sentBundle{}, byShard: map[kv.ShardID]*sentBundle{},
	}
	s.heard = heardBundles{
		idle: s, byID: map[bundleName]*heardBundle{}, byShard: map[kv.ShardID]*heardBundle{},
	}
}

// tick ticks all idle replicas, at the interval of heartbeats.
func (s *idleShards) tick(now wire.Instant) {
	if s.ticks++; s.ticks%timing.HeartbeatTicks != 0 {
		return
	}
	s.sent.tick(now, s.revisions.allocated)
	s.heard.tick(now)
	s.tickAwake(now)
	s.tickedAt = now
	s.sent.begin(now, s.list)
	s.heard.begin(now)
	s.list = slices.DeleteFunc(s.list, s.sleeps)
	for _, r := range s.list {
		if r.Leading() {
			s.send(now, r, nil, 0)
		}
	}
	for _, to := range s.heartbeats {
		s.effects.send(to.node, wire.Message{Heartbeats: to.Heartbeats})
	}
	s.heartbeats = nil
}

// tickAwake takes the replicas that have become idle, ticks all that are awake, and returns
// those that are no longer idle.
func (s *idleShards) tickAwake(now wire.Instant) {
	s.replicas.ticked = slices.DeleteFunc(s.replicas.ticked, func(r *replica.Replica) bool {
		begins := r.Idling().On()
		if begins {
			s.list = append(s.list, r)
		}
		return begins
	})
	s.list = slices.DeleteFunc(s.list, func(r *replica.Replica) bool {
		ends := !r.Idling().Tick(now, s.revisions.allocated, s.out)
		if ends {
			s.replicas.ticked = append(s.replicas.ticked, r)
			s.replicas.wake(r)
			return true
		}
		s.closed(r)
		return false
	})
}

// canSleep reports whether a replica is awake, and has nothing to do but heartbeats.
func (s *idleShards) canSleep(now wire.Instant, r *replica.Replica) bool {
	return r.Idling().CanSleep(now) && !s.sleeps(r) && !s.replicas.schedule.isActive(r)
}

func (s *idleShards) sleeps(r *replica.Replica) bool {
	return s.sent.byShard[r.Shard()] != nil || s.heard.byShard[r.Shard()] != nil
}

// wake must be called before the replica of a shard gets any input.
func (s *idleShards) wake(shard kv.ShardID) {
	s.sent.wake(shard)
	s.heard.wake(shard)
}

// resume takes back a replica that has slept: see replica.Idling.Resume.
func (s *idleShards) resume(r *replica.Replica, heardAt wire.Instant, closed kv.Revision) {
	r.Idling().Resume(s.tickedAt, heardAt, closed)
	s.list = append(s.list, r)
}

// send adds a leader's heartbeats for its followers. They begin b, unless that is nil.
func (s *idleShards) send(now wire.Instant, r *replica.Replica, b *sentBundle, place int) {
	for _, rep := range r.Descriptor().Replicas {
		if rep.ID == r.ID() || !r.Idling().Takes(now, rep.ID) {
			continue
		}
		to, h := s.to(now, rep.Node), r.Idling().Heartbeat(rep.ID)
		if b != nil && b.follower(rep.Node) != nil {
			h.Bundle, h.Place = b.id, wire.BundlePlace(place)
		}
		to.Shards = append(to.Shards, h)
	}
}

func (s *idleShards) to(now wire.Instant, node kv.NodeID) *wire.Heartbeats {
	for _, to := range s.heartbeats {
		if to.node == node {
			return to.Heartbeats
		}
	}
	m := &wire.Heartbeats{Stamp: now}
	s.heartbeats = append(s.heartbeats, heartbeatsTo{node, m})
	return m
}

// closed makes a replica active in the next pass if requests for events waited for the
// revision that was just closed.
func (s *idleShards) closed(r *replica.Replica) {
	if r.Idling().HasAnswers() {
		s.replicas.wake(r)
	}
}

// receive handles the heartbeats of another node's leaders, and the answers to those of
// this one's. Several workers of a node may get them, and each takes those of its shards.
func (s *idleShards) receive(now wire.Instant, from kv.NodeID, m *wire.Heartbeats) {
	if m.Answer {
		s.receiveAnswer(now, from, m)
		return
	}
	answer := &wire.Heartbeats{Stamp: m.Stamp, Answer: true}
	for i := range m.Shards {
		h := &m.Shards[i]
		if !s.cfg.Slot.has(h.Shard) {
			continue
		}
		if h.Bundle != 0 {
			s.heard.learn(now, from, h)
		}
		if s.follow(now, from, h, answer) {
			answer.Shards = append(answer.Shards, h.Answer(true))
		}
	}
	for i := range m.Bundles {
		s.heard.receive(now, from, &m.Bundles[i], answer)
	}
	if len(answer.Shards)+len(answer.Bundles) > 0 {
		s.effects.send(from, wire.Message{Heartbeats: answer})
	}
}

// follow passes a heartbeat to its follower, and reports whether that takes it. It adds to
// the answer if it does so for a bundle, or refuses. A follower that waits for an election slot
// refuses nothing yet, because the leader would become active.
func (s *idleShards) follow(
	now wire.Instant, from kv.NodeID, h *wire.Heartbeat, answer *wire.Heartbeats,
) bool {
	s.wake(h.Shard)
	r := s.replicas.byShard[h.Shard]
	if r == nil || !r.Idling().Receive(now, from, h) {
		if !s.replicas.elections.waiting[r] {
			answer.Shards = append(answer.Shards, h.Answer(false))
		}
		return false
	}
	s.replicas.elections.touch(r)
	s.closed(r)
	if h.Bundle != 0 {
		answer.Take(h.Bundle, 1<<h.Place)
	}
	return true
}

func (s *idleShards) receiveAnswer(now wire.Instant, from kv.NodeID, m *wire.Heartbeats) {
	for i := range m.Shards {
		h := &m.Shards[i]
		if r := s.replicas.byShard[h.Shard]; r != nil {
			if h.Refused {
				s.wake(h.Shard)
			} else {
				s.sent.answered(from, h.Shard)
			}
			r.Idling().ReceiveAnswer(now, m.Stamp, h)
		}
	}
	for i := range m.Bundles {
		s.sent.receive(from, m.Stamp, &m.Bundles[i])
	}
}

// Heard returns the workers that may have a shard of m. Index i of the result is
// set for the i-th of count workers.
func Heard(m *wire.Heartbeats, count int) []bool {
	if len(m.Bundles) > 0 {
		return slices.Repeat([]bool{true}, count)
	}
	workers := make([]bool, count)
	for i := range m.Shards {
		workers[Slot{Count: count}.Of(m.Shards[i].Shard)] = true
	}
	return workers
}

// remove removes a deleted replica.
func (s *idleShards) remove(r *replica.Replica) {
	s.wake(r.Shard())
	s.list = without(s.list, r)
}
