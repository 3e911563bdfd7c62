package worker

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// heardBundles are the bundles of other nodes' leaders (see sentBundles), as far as they
// have shards of this worker. If all of these followers have nothing to do, they sleep, and
// the bundle takes the heartbeats for them. Otherwise each takes its own.
type heardBundles struct {
	idle *idleShards
	// all has the bundles, oldest first.
	all  []*heardBundle
	byID map[bundleName]*heardBundle
	// byShard has the followers that sleep.
	byShard map[kv.ShardID]*heardBundle
}

type bundleName struct {
	node kv.NodeID
	id   uint64
}

type heardBundle struct {
	bundleName
	// shards has the heartbeats that the bundle stands for, places a bit for each.
	shards []wire.Heartbeat
	places uint64
	// followers is set while they sleep.
	followers []*replica.Replica
	// heardAt is the time of the last heartbeat. closed is closed in all of the shards.
	heardAt wire.Instant
	closed  kv.Revision
}

// learn adds a heartbeat to the bundle that it names.
func (s *heardBundles) learn(now wire.Instant, from kv.NodeID, h *wire.Heartbeat) {
	name := bundleName{from, h.Bundle}
	b := s.byID[name]
	if b == nil {
		b = &heardBundle{bundleName: name, heardAt: now}
		s.all, s.byID[name] = append(s.all, b), b
	}
	if b.places&(1<<h.Place) == 0 {
		s.end(b)
		b.shards, b.places = append(b.shards, *h), b.places|1<<h.Place
	}
}

// receive handles the heartbeat of a bundle, and adds to the answer.
func (s *heardBundles) receive(
	now wire.Instant, from kv.NodeID, m *wire.Bundle, answer *wire.Heartbeats,
) {
	b := s.byID[bundleName{from, m.ID}]
	if b == nil {
		return
	}
	b.heardAt, b.closed = now, max(b.closed, m.Closed)
	if b.followers != nil {
		answer.Take(b.id, b.places)
		return
	}
	for _, h := range b.shards {
		h.Closed = b.closed
		s.idle.follow(now, from, &h, answer)
	}
}

// tick forgets the bundles whose leaders are silent, or have ended them.
func (s *heardBundles) tick(now wire.Instant) {
	s.all = slices.DeleteFunc(s.all, func(b *heardBundle) bool {
		silent := now >= b.heardAt+wire.Instant(timing.LeaseMax)
		if silent {
			s.end(b)
			delete(s.byID, b.bundleName)
		}
		return silent
	})
}

// begin lets the followers of each bundle sleep if all of them can. Newer bundles come
// first: an older one with the same shards has ended.
func (s *heardBundles) begin(now wire.Instant) {
	for _, b := range slices.Backward(s.all) {
		if b.followers != nil || slices.ContainsFunc(b.shards, func(h wire.Heartbeat) bool {
			r := s.idle.replicas.byShard[h.Shard]
			return r == nil || !s.idle.canSleep(now, r) || !r.Idling().Follows(b.node, &h)
		}) {
			continue
		}
		for i := range b.shards {
			shard := b.shards[i].Shard
			b.followers, s.byShard[shard] = append(b.followers, s.idle.replicas.byShard[shard]), b
		}
	}
}

// wake wakes the follower of a shard if it sleeps, and the others of its bundle.
func (s *heardBundles) wake(shard kv.ShardID) {
	if b := s.byShard[shard]; b != nil {
		s.end(b)
	}
}

// end wakes the followers of a bundle, with all that they have missed.
func (s *heardBundles) end(b *heardBundle) {
	for _, r := range b.followers {
		delete(s.byShard, r.Shard())
		s.idle.resume(r, b.heardAt, b.closed)
	}
	b.followers = nil
}
