package placement

import (
	"bytes"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// BySaturation is the Planner.SplitLoad that splits a shard when its calls wait, at any load.
const BySaturation = rangestat.AnyLoad

// saturation follows the shards whose calls wait (docs/decisions/0066).
type saturation struct {
	at     wire.Instant
	waits  map[kv.ShardID]wait
	shards map[kv.ShardID]*saturated
	// led has the cost of the shards that each node leads, and total their sum.
	led   map[kv.NodeID]int64
	total int64
	// leaders has the nodes that have led a shard that stayed saturated, the last one at steadyAt.
	leaders  map[kv.NodeID]bool
	steadyAt wire.Instant
	// suspect has had to hand over such a shard at suspectedAt. It may just be slow, until another
	// leader is saturated too.
	suspect     kv.NodeID
	suspectedAt wire.Instant
	// starved has the nodes whose replica of a saturated shard lags. The leader's link may leave
	// them nothing to catch up with until the load is spread, so that does not wait for them.
	starved []kv.NodeID
	// changedAt is when the map had its last change, or replicas last moved.
	changedAt wire.Instant
	version   uint64
	// further are the splits that follow the first one, until furtherUntil.
	further      []Growth
	furtherUntil wire.Instant
}

// saturated is a shard that has been saturated since a time, with one range and one leader.
type saturated struct {
	epoch  uint64
	leader kv.NodeID
	since  wire.Instant
	// middle and borders are the last that a leader has reported, at middleAt.
	middle   []byte
	borders  [][]byte
	middleAt wire.Instant
}

const (
	// steadyAfter is over two of the nodes' measurements, so one of them is all of that time.
	steadyAfter = wire.Instant(25 * time.Second)
	// middleMemory covers the time that a new leader takes to find the middle key.
	middleMemory = wire.Instant(time.Minute)
	// The saturated leaders are forgotten after leadersMemory without any. A suspect gets no
	// leaders for suspectPause.
	leadersMemory = wire.Instant(10 * time.Minute)
	suspectPause  = wire.Instant(time.Hour)
	// handoverMax is how long a split waits for another leader.
	handoverMax = wire.Instant(5 * time.Minute)
	// stuckAfter is for how long the cluster has not changed when a saturated shard is reported.
	stuckAfter = wire.Instant(time.Minute)
	// A node has room if it leads at most one part in roomPart of a saturated leader's cost.
	roomPart = 4
	// A shard is not split with less than sharePart of the average node's cost. That bounds the
	// number of shards, also if some nodes never get their share.
	sharePart = 0.75
)

// cost returns a shard's reads and writes a second with their bytes, counted in writes.
func (z *saturation) cost(shard kv.ShardID, r *Reports) int64 {
	t := r.traffic[shard]
	return t.Load() + (t.WrittenBytes+z.waits[shard].readBytes/kv.ReadsPerWrite)/kv.BytesPerWrite
}

func (z *saturation) look(now wire.Instant, m *Map, r *Reports, delays health.Delays) {
	if z.leaders == nil || now-z.steadyAt > leadersMemory {
		z.leaders = map[kv.NodeID]bool{}
	}
	if m.Version() != z.version || r.AreMoving(m) {
		z.version, z.changedAt = m.Version(), now
	}
	before := z.shards
	z.at, z.waits, z.shards = now, r.waits(m, z.suspect, delays), map[kv.ShardID]*saturated{}
	z.led, z.total, z.starved = map[kv.NodeID]int64{}, 0, nil
	queued := map[kv.NodeID]float64{}
	for s := range m.DataShards {
		if w := z.waits[s.ID]; w.isGeneral() {
			queued[r.leaderOf(s.ID)] += w.queued
		}
	}
	for s := range m.DataShards {
		leader, cost, known := r.leaderOf(s.ID), z.cost(s.ID, r), before[s.ID]
		z.led[leader], z.total = z.led[leader]+cost, z.total+cost
		if w := z.waits[s.ID]; !w.isGeneral() || queued[leader] < queuedMin {
			continue
		}
		if known == nil || known.epoch != s.Epoch {
			known = &saturated{epoch: s.Epoch}
		}
		if z.shards[s.ID] = known; known.leader != leader || leader == 0 {
			known.leader, known.since = leader, now
		} else if t := &r.leaders[s.ID].Traffic; t.Middle != nil {
			known.middle, known.borders, known.middleAt = t.Middle, t.Borders, now
		}
		if z.isSteady(s) {
			z.leaders[leader], z.steadyAt = true, now
		}
		for _, id := range s.Nodes {
			if r.isFit(id) && r.found.Lags(id, s.ID) {
				z.starved = append(z.starved, id)
			}
		}
	}
	if len(z.leaders) > 1 || now-z.suspectedAt > suspectPause {
		z.suspect = 0
	}
}

func (z *saturation) isSteady(s *Shard) bool {
	known := z.shards[s.ID]
	return known != nil && z.at-known.since >= steadyAfter
}

// isSettled is Reports.isSettled, except for starved nodes. These are silent in the shards whose
// split they have yet to apply.
func (z *saturation) isSettled(s *Shard, r *Reports) bool { return r.isSettledBut(s, z.starved...) }

// takesLeaders is Reports.takesLeaders for a node that is neither suspect nor starved.
func (z *saturation) takesLeaders(node kv.NodeID, r *Reports) bool {
	return r.takesLeaders(node) && node != z.suspect && !slices.Contains(z.starved, node)
}

// capacity returns the highest cost that a saturated leader's node has, 0 if there is none.
func (z *saturation) capacity(m *Map) (most int64) {
	for s := range m.DataShards {
		if z.isSteady(s) {
			most = max(most, z.led[z.shards[s.ID].leader])
		}
	}
	return most
}

// middleOf returns the key at which to split a saturated shard, nil if none would divide its load.
func (z *saturation) middleOf(s *Shard) []byte {
	if known := z.shards[s.ID]; z.at-known.middleAt <= middleMemory {
		return known.middle
	}
	return nil
}

// hasRoomElsewhere reports whether a part of a saturated shard could go to a node with room. The
// first split needs one without a replica: see busiest.
func (z *saturation) hasRoomElsewhere(s *Shard, m *Map, r *Reports) bool {
	members, helps := 0, false
	for _, n := range m.Nodes {
		if n.State != NodeMember || n.ID == z.suspect || !r.takesLeaders(n.ID) && z.led[n.ID] == 0 {
			continue
		}
		members++
		hasRoom := z.led[n.ID] <= z.led[z.shards[s.ID].leader]/roomPart && !r.shortOfCPU(n.ID)
		helps = helps || hasRoom && r.takesLeaders(n.ID) &&
			(m.Oracle() == kv.SystemShard || !slices.Contains(s.Nodes, n.ID))
	}
	return helps && float64(z.cost(s.ID, r)*int64(members)) >= sharePart*float64(z.total)
}

// mayBeSlow reports whether a saturated shard should get another leader before it is split. While
// only one leader is known to be saturated, that node may be slower than the others.
func (z *saturation) mayBeSlow(s *Shard, r *Reports) bool {
	known, patience := z.shards[s.ID], handoverMax
	if s.Nodes[0] != known.leader && z.suspect != known.leader { // an operator may have chosen it
		patience = steadyAfter + stuckAfter
	}
	waits := s.Nodes[0] == known.leader || z.at-known.since < patience
	return len(z.leaders) == 1 && waits && z.nextLeader(s, r) != 0
}

// nextLeader returns the node that could lead a saturated shard instead, or 0. It is the one that
// lags least, since it must catch up through the leader's link.
func (z *saturation) nextLeader(s *Shard, r *Reports) (next kv.NodeID) {
	var least uint64
	for _, rep := range r.leaders[s.ID].Replicas {
		if rep.Node != z.shards[s.ID].leader && z.takesLeaders(rep.Node, r) &&
			slices.Contains(s.Nodes, rep.Node) && (next == 0 || rep.Lag < least) {
			next, least = rep.Node, rep.Lag
		}
	}
	return next
}

// tryOtherLeader hands a saturated shard to another leader, if it would be split otherwise. It
// chooses anew if that one does not take over.
func (p *plan) tryOtherLeader() {
	z := &p.planner.saturation
	for i := range p.Shards {
		s := &p.Shards[i]
		if !z.isSteady(s) || p.moved[s.ID] || !z.isSettled(s, p.reports) || p.awaitsMerge(s) ||
			!z.hasRoomElsewhere(s, &p.Map, p.reports) || !z.mayBeSlow(s, p.reports) {
			continue
		}
		leader, at := z.shards[s.ID].leader, slices.Index(s.Nodes, z.nextLeader(s, p.reports))
		hasFailed := z.suspect == leader && z.at-z.changedAt > steadyAfter
		if at > 0 && (s.Nodes[0] == leader || hasFailed) {
			s.Nodes = slices.Clone(s.Nodes)
			s.Nodes[0], s.Nodes[at] = s.Nodes[at], s.Nodes[0]
			z.suspect, z.suspectedAt = leader, z.at
			p.moved[s.ID], p.moves = true, append(p.moves, Move{Shard: s.ID, Saturated: true})
			return
		}
	}
}

// mostSaturated returns the costliest of the shards that should be split because their calls wait.
func (p *Planner) mostSaturated(m *Map, r *Reports) (grown *Growth) {
	z := &p.saturation
	if z.splitsFurther() && len(m.Shards) > 1 {
		return p.nextFurther(m, r)
	}
	for i := range m.Shards {
		s := &m.Shards[i]
		if !z.isSteady(s) || !z.hasRoomElsewhere(s, m, r) || z.mayBeSlow(s, r) {
			continue
		}
		cost, w := z.cost(s.ID, r), z.waits[s.ID]
		if p.canSplit(s, z.middleOf(s), r) && z.at >= p.loads.of(s).splitAfter &&
			(grown == nil || cost > grown.Load) {
			grown = &Growth{Shard: s.ID, Load: cost, Latency: w.latency(), At: z.middleOf(s)}
		}
	}
	return grown
}

// planFurther plans as many parts as there are nodes, when the only shard is split. Parts that move
// before they are split again are copied twice, through links that are saturated.
func (z *saturation) planFurther(first *Growth, r *Reports) {
	borders := z.shards[first.Shard].borders
	z.further, z.furtherUntil = nil, z.at+middleMemory
	for _, at := range borders[:min(len(borders), max(len(r.answered)-2, 0))] {
		z.further = append(z.further, Growth{Load: first.Load, Latency: first.Latency, At: at})
	}
}

func (z *saturation) splitsFurther() bool { return len(z.further) > 0 && z.at < z.furtherUntil }

// nextFurther returns the next of the further splits, nil while its shard is not ready.
func (p *Planner) nextFurther(m *Map, r *Reports) *Growth {
	z := &p.saturation
	z.further = slices.DeleteFunc(z.further, func(g Growth) bool {
		return bytes.Equal(m.Locate(g.At).Range.Start, g.At)
	})
	if len(z.further) == 0 || !p.canSplit(m.Locate(z.further[0].At), z.further[0].At, r) {
		return nil
	}
	next := z.further[0]
	next.Shard = m.Locate(next.At).ID
	return &next
}

// Stuck returns the shard with the most waiting calls, if it has been saturated for long while the
// cluster has not changed. Call Look first.
func (p *Planner) Stuck(m *Map, r *Reports) (worst health.Saturation) {
	z, most := &p.saturation, 0.0
	for s := range m.DataShards {
		known, w := z.shards[s.ID], z.waits[s.ID]
		if known == nil || z.at-max(known.since, z.changedAt) < stuckAfter || w.queued <= most {
			continue
		}
		most, worst = w.queued, health.Saturation{
			Shard: s.ID, Leader: known.leader, Latency: w.latency(), WaitsFor: w.resource,
			Obstacle: p.obstacle(s, m, r),
		}
		if r.shortOfCPU(known.leader) {
			worst.WaitsFor = kv.ResourceCPU
		}
	}
	return worst
}

func (p *Planner) obstacle(s *Shard, m *Map, r *Reports) health.Obstacle {
	z := &p.saturation
	leader := r.answered[z.shards[s.ID].leader]
	switch hasRoom := z.hasRoomElsewhere(s, m, r); {
	case s.Tenant != nil && 2*z.cost(s.ID, r) > z.led[z.shards[s.ID].leader]:
		return health.IsTenant
	case s.Tenant != nil:
		return health.NoRoom
	case p.SplitLoad == BySaturation && z.middleOf(s) == nil:
		return health.NoMiddle
	case !hasRoom && leader != nil && leader.Everywhere:
		return health.Everywhere
	case !hasRoom:
		return health.NoRoom
	case p.SplitLoad != BySaturation:
		return health.SplitsOff
	}
	return health.NotAtRest
}
