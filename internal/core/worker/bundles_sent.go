package worker

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// sentBundles are the bundles of this worker's leaders.
//
// A bundle is a number that stands for the heartbeats of up to 64 idle shards with the same
// followers (wire.Bundle). They are sent once in full, and then only by that number. The
// replicas sleep meanwhile: the bundle keeps what the heartbeats report, and passes it on
// before a replica gets any other input. A bundle never changes. It ends when one of its
// replicas wakes, and the others get a new one at the next tick.
type sentBundles struct {
	idle *idleShards
	// all has the bundles, oldest first. Ended ones stay until the next tick.
	all     []*sentBundle
	byID    map[uint64]*sentBundle
	byShard map[kv.ShardID]*sentBundle
}

type sentBundle struct {
	id uint64
	// leaders is nil once the bundle has ended.
	leaders   []*replica.Replica
	followers []bundleFollower
	// partial means that the shards have more followers, which are silent.
	partial bool
	// closed is closed in all of the shards.
	closed kv.Revision
	// offered was allocated before the heartbeat of the time offeredAt was sent.
	offered   kv.Revision
	offeredAt wire.Instant
}

// bundleFollower has the answers of a node, in which each of its workers speaks for some
// of the shards.
type bundleFollower struct {
	node kv.NodeID
	// acked is the time of the last heartbeat that was taken for all shards.
	acked wire.Instant
	// taken has the shards for which the heartbeat of the time stamp was taken so far.
	stamp wire.Instant
	taken uint64
}

// bundleShardsLeast keeps bundles from getting smaller and smaller.
const bundleShardsLeast = 8

// begin makes bundles of the leaders that can sleep, and sends their first heartbeats.
func (s *sentBundles) begin(now wire.Instant, leaders []*replica.Replica) {
	var open []*sentBundle
	for _, r := range leaders {
		nodes, ok := r.Idling().Followers(now)
		if !ok || !s.idle.canSleep(now, r) {
			continue
		}
		i := slices.IndexFunc(open, func(b *sentBundle) bool { return b.fits(nodes) })
		if i < 0 {
			i, open = len(open), append(open, newBundle(nodes))
		}
		open[i].leaders = append(open[i].leaders, r)
	}
	for _, b := range open {
		if len(b.leaders) >= s.idle.cfg.BundleShards {
			s.add(now, b)
		}
	}
}

func newBundle(nodes []kv.NodeID) *sentBundle {
	b := &sentBundle{}
	for _, node := range nodes {
		b.followers = append(b.followers, bundleFollower{node: node})
	}
	return b
}

// fits reports whether the bundle has room for a shard with followers on these nodes.
func (b *sentBundle) fits(nodes []kv.NodeID) bool {
	return len(b.leaders) < wire.BundleShardsMax &&
		slices.EqualFunc(b.followers, nodes, func(f bundleFollower, node kv.NodeID) bool {
			return f.node == node
		})
}

func (s *sentBundles) add(now wire.Instant, b *sentBundle) {
	b.id = s.idle.replicas.rpc.NextID()
	s.all, s.byID[b.id] = append(s.all, b), b
	for place, r := range b.leaders {
		s.byShard[r.Shard()] = b
		b.partial = b.partial || len(r.Descriptor().Replicas) > len(b.followers)+1
		s.idle.send(now, r, b, place)
	}
}

// tick sends the heartbeats of all bundles. A bundle ends if a follower is late, so the
// leaders of the others all hold their leases. The oldest partial one ends too: its
// leaders then try to reach their silent followers.
func (s *sentBundles) tick(now wire.Instant, allocated kv.Revision) {
	cfg := s.idle.cfg
	if i := slices.IndexFunc(s.all, func(b *sentBundle) bool { return b.partial }); i >= 0 {
		s.end(s.all[i])
	}
	s.all = slices.DeleteFunc(s.all, func(b *sentBundle) bool {
		if b.leaders == nil || b.isLate(now, &cfg.Timing) {
			s.end(b)
			return true
		}
		b.close(now, allocated, cfg.ReadMode)
		for _, f := range b.followers {
			to := s.idle.to(now, f.node)
			to.Bundles = append(to.Bundles, wire.Bundle{ID: b.id, Closed: b.closed})
		}
		return false
	})
}

// close does what replica.Closing.ObserveAllocated would do for each leader.
func (b *sentBundle) close(now wire.Instant, allocated kv.Revision, mode replica.ReadMode) {
	isSilent := func(f bundleFollower) bool { return f.acked < b.offeredAt }
	switch {
	case mode == replica.ReadLease:
		b.closed = max(b.closed, allocated)
	case !slices.ContainsFunc(b.followers, isSilent):
		b.closed = max(b.closed, b.offered)
		b.offered, b.offeredAt = allocated, now
	}
}

// isLate reports whether a follower has taken no heartbeat yet, or none for so long that the
// leases are at risk.
func (b *sentBundle) isLate(now wire.Instant, t *replica.Timing) bool {
	lease := wire.Instant(timing.LessDrift(t.Settings().Lease()))
	return slices.ContainsFunc(b.followers, func(f bundleFollower) bool {
		return f.acked == 0 || now >= f.acked+lease*2/3
	})
}

// follower returns the follower on a node, nil if the bundle has none there.
func (b *sentBundle) follower(node kv.NodeID) *bundleFollower {
	for i := range b.followers {
		if b.followers[i].node == node {
			return &b.followers[i]
		}
	}
	return nil
}

// answered is called when a node has taken the heartbeat of a single shard. If that node was
// silent, the bundles that lack it end.
func (s *sentBundles) answered(from kv.NodeID, shard kv.ShardID) {
	if b := s.byShard[shard]; b == nil || b.follower(from) != nil {
		return
	}
	for _, b := range s.all {
		if b.partial && b.follower(from) == nil {
			s.end(b)
		}
	}
}

// receive handles a worker's answer to the heartbeats that were sent at stamp.
func (s *sentBundles) receive(from kv.NodeID, stamp wire.Instant, answer *wire.Bundle) {
	b := s.byID[answer.ID]
	if b == nil {
		return
	}
	f := b.follower(from)
	if f == nil || stamp < f.stamp {
		return
	}
	if stamp > f.stamp {
		f.stamp, f.taken = stamp, 0
	}
	if f.taken |= answer.Taken; f.taken == 1<<len(b.leaders)-1 {
		f.acked = stamp
	}
}

// wake ends the bundle of a shard, if it has one.
func (s *sentBundles) wake(shard kv.ShardID) {
	if b := s.byShard[shard]; b != nil {
		s.end(b)
	}
}

// end wakes the leaders of a bundle, with all that they have missed.
func (s *sentBundles) end(b *sentBundle) {
	for _, r := range b.leaders {
		delete(s.byShard, r.Shard())
		for _, f := range b.followers {
			r.Idling().Acked(f.node, f.acked)
		}
		s.idle.resume(r, 0, b.closed)
	}
	delete(s.byID, b.id)
	b.leaders, b.partial = nil, false
}
