package placement

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Planner decides on which nodes the shards should be: it replaces lost nodes, and
// balances the others. It runs on the leader of the system shard, and a new leader
// starts with an empty one.
type Planner struct {
	// ReplaceAfter is how long a node may be unreachable before others get its replicas;
	// 0 is for ever. Otherwise there is no wait for a node that a recovery has taken as lost.
	ReplaceAfter time.Duration
	// Spread turns balancing on. Otherwise replicas only leave nodes that are lost or nearly full.
	Spread bool
	// SplitBytes is the size at which a shard is split, SplitLoad the load or BySaturation; 0 is
	// never.
	SplitBytes, SplitLoad int64
	// Delays are those of the nodes' hosts. Calls that wait no longer than these explain are no
	// reason to split a shard, or to move its leader. The caller keeps them current.
	Delays health.Delays

	// absent has the time since which a node has been unreachable, as this planner has
	// seen it.
	absent map[kv.NodeID]wire.Instant
	looked wire.Instant
	// zones has the last known zones of the nodes, for those that are down.
	zones   map[kv.NodeID]string
	hand    handMoves
	loads   loads
	clients clientNodes
	past    pastMoves
	sizes   pastSizes

	saturation saturation
}

// Move is a change of the nodes of one shard. From is 0 if the shard gets an additional
// replica. Both are 0 if only the preferred leader changes.
type Move struct {
	Shard    kv.ShardID
	From, To kv.NodeID
	// Lost is true if From is unreachable, Full if its disk or quota is nearly used up.
	Lost, Full bool
	// ClientNode is the new leader, if it was chosen because most requests come through it.
	ClientNode kv.NodeID
	// Avoided is true if the leader changes because the former one avoids leading.
	Avoided bool
	// Saturated is true if the leader changes because the calls to the former one wait.
	Saturated bool
}

// Look records the load, and which nodes are reachable. It must be called several times
// within ReplaceAfter: after a longer gap a node may have been back meanwhile, so the
// waiting starts again. It also starts again unless most nodes with replicas are reachable.
func (p *Planner) Look(now wire.Instant, m *Map, r *Reports) {
	p.saturation.look(now, m, r, p.Delays)
	if p.SplitLoad == BySaturation {
		p.loads.learn(m, &p.saturation)
	}
	p.loads.look(now, m, r, max(p.SplitLoad, 0), &p.saturation)
	p.past.look(now, m, r)
	p.sizes.look(m, r)
	p.clients = p.clients.look(now, m, r)
	late := now-p.looked > wire.Instant(p.ReplaceAfter/2)
	if p.absent == nil || late || !r.isMajority(m, func(n kv.NodeID) bool { return r.reached[n] }) {
		p.absent = map[kv.NodeID]wire.Instant{}
	}
	p.looked = now
	for _, n := range m.Nodes {
		if _, known := p.absent[n.ID]; r.reached[n.ID] || n.State == NodeGone {
			delete(p.absent, n.ID)
		} else if !known {
			p.absent[n.ID] = now
		}
	}
	if p.zones == nil {
		p.zones = map[kv.NodeID]string{}
	}
	for id, st := range r.answered {
		p.zones[id] = st.Zone
	}
}

// isMajority reports whether well holds for most of the nodes that should have replicas, without
// those that can't return.
func (r *Reports) isMajority(m *Map, well func(kv.NodeID) bool) bool {
	counted := map[kv.NodeID]bool{}
	count := 0
	m.all(func(s *Shard) {
		for _, id := range s.Nodes {
			if r.cannotReturn(id) {
				continue
			}
			if !counted[id] && well(id) {
				count++
			}
			counted[id] = true
		}
	})
	return count > len(counted)/2
}

// Losses returns, for each unreachable node, the time until others get its replicas, 0 if
// that is due. It leaves out nodes whose replicas no other node can take.
func (p *Planner) Losses(now wire.Instant, m *Map, r *Reports) map[kv.NodeID]time.Duration {
	losses := map[kv.NodeID]time.Duration{}
	for id := range p.absent {
		if left, ok := p.replacedIn(now, id, r); ok && r.canReplace(m, id) {
			losses[id] = left
		}
	}
	return losses
}

// replacedIn returns how long an absent node may still stay away; ok is false for
// others.
func (p *Planner) replacedIn(
	now wire.Instant, node kv.NodeID, r *Reports,
) (left time.Duration, ok bool) {
	since, absent := p.absent[node]
	if !absent || p.ReplaceAfter == 0 {
		return 0, false
	}
	if r.cannotReturn(node) {
		return 0, true
	}
	return max(0, p.ReplaceAfter-time.Duration(now-since)), true
}

// canReplace reports whether another node could take one of a node's replicas, or the
// node has none. A shard without a majority gets no new replica.
func (r *Reports) canReplace(m *Map, node kv.NodeID) bool {
	none, can := true, false
	m.all(func(s *Shard) {
		if !slices.Contains(s.Nodes, node) {
			return
		}
		none = false
		if r.lacksMajority(s) {
			return
		}
		can = can || slices.ContainsFunc(m.Nodes, func(n Node) bool {
			return n.State == NodeMember && r.answered[n.ID] != nil &&
				!slices.Contains(s.Nodes, n.ID) && r.hasRoom(n.ID, m, s)
		})
	})
	return none || can
}

// Follow records the moves that operators have made. Call it with each new map: a drain that is
// begun and undone between two calls looks like such a move.
func (p *Planner) Follow(now wire.Instant, m *Map) {
	if p.hand.look(now, m) {
		p.sizes = pastSizes{} // to make up for that move, copies may have to return
	}
}

// Next returns the map with the next few moves, none if no change is needed. Call Look
// first, with the same arguments. The moves of earlier maps may still be in progress.
//
// The leader of a shard keeps each replica until the new one has caught up.
func (p *Planner) Next(now wire.Instant, m *Map, r *Reports) (Map, []Move) {
	next := &plan{Map: m.next(), planner: p, reports: r, lost: map[kv.NodeID]bool{}}
	known := r.isMajority(m, func(n kv.NodeID) bool { return r.answered[n] != nil })
	for id := range p.absent {
		left, ok := p.replacedIn(now, id, r)
		next.lost[id] = ok && left == 0 && known
	}
	p.Follow(now, m)
	next.followTargets() // a map of an earlier version may have them elsewhere
	next.count()
	next.replaceLost()
	next.moveMisfits()
	next.relieve()
	if p.SplitLoad == BySaturation {
		next.tryOtherLeader()
	}
	if p.Spread {
		next.addCopies()
		next.balance(now)
	}
	next.followTargets()
	p.hand.plan(&next.Map, next.moves)
	p.past.note(now, next.moves)
	p.sizes.note(m, r, next.moves)
	return next.Map, next.moves
}

// plan is the next map while Next builds it.
type plan struct {
	Map
	planner *Planner
	reports *Reports
	lost    map[kv.NodeID]bool
	shares  shares
	transit transit
	// targets are the nodes that can take a replica, the emptiest first.
	targets []kv.NodeID
	// incoming has the incomingCost of the replicas that each node is getting, up to limit.
	incoming map[kv.NodeID]int64
	limit    int64
	// sending has the leaders that send a copy. While calls wait, moves are paced: such a leader
	// begins no other, so that the first ends sooner, and writes keep more of its link.
	sending map[kv.NodeID]bool
	paced   bool
	moves   []Move
	moved   map[kv.ShardID]bool
}

// count computes the shares of the nodes, and the nodes that can take more.
func (p *plan) count() {
	p.shares = copyShares(&p.Map, p.reports, p.planner.loads.writes)
	p.moved, p.transit = map[kv.ShardID]bool{}, newTransit(&p.Map, p.reports)
	p.incoming, p.limit = map[kv.NodeID]int64{}, p.reports.incomingLimit()
	p.sending = map[kv.NodeID]bool{}
	p.all(func(s *Shard) {
		st := p.reports.leaders[s.ID]
		for _, id := range s.Nodes {
			if st != nil && !votesOn(st, id) {
				p.incoming[id] += incomingCost(s, p.reports.sizeOf(s), p.shares.hasLoad(s.ID))
				p.sending[st.Leader] = p.sending[st.Leader] || p.reports.reached[id]
			}
		}
	})
	for _, n := range p.Nodes {
		if n.State == NodeMember && p.reports.isFit(n.ID) &&
			p.incoming[n.ID] < p.limit {
			p.targets = append(p.targets, n.ID)
		}
	}
	slices.SortStableFunc(p.targets, p.emptierFirst)
}

func (p *plan) emptierFirst(a, b kv.NodeID) int {
	return cmp.Compare(p.shares.nodes[a].size, p.shares.nodes[b].size)
}

// replaceLost gives the replicas of lost nodes to others. A shard without a leader must
// wait.
func (p *plan) replaceLost() {
	p.all(func(s *Shard) {
		for _, id := range s.Nodes {
			if p.reports.leaders[s.ID] != nil && !p.moved[s.ID] && (p.lost[id] || p.misses(s, id)) {
				p.move(s, id, func(kv.NodeID) bool { return true })
			}
		}
	})
}

// misses reports whether a shard has too few replicas, because an unreachable node has none. That
// is so after a recovery. To wait for the node would save nothing, unless it is never replaced.
func (p *plan) misses(s *Shard, node kv.NodeID) bool {
	replicas := p.reports.leaders[s.ID].Replicas
	return p.planner.ReplaceAfter > 0 && len(replicas) < len(s.Nodes) && !p.reports.reached[node] &&
		!slices.ContainsFunc(replicas, func(r kv.ReplicaStatus) bool { return r.Node == node })
}

// addCopies adds replicas to shards with too few, for example after a node was removed
// without a replacement.
func (p *plan) addCopies() {
	replicas := p.replicas(p.reports)
	p.all(func(s *Shard) {
		if len(s.Nodes) < replicas && !p.moved[s.ID] && p.reports.isSettled(s) {
			p.move(s, 0, func(kv.NodeID) bool { return true })
		}
	})
}

// balance moves replicas and leaders. Leaders send the copies, so where links may be saturated,
// they are spread first.
func (p *plan) balance(now wire.Instant) {
	if before := len(p.moves); p.planner.loads.capacity > 0 {
		if p.spreadLeaders(); len(p.moves) == before {
			p.shares.sparing, p.paced = true, len(p.planner.saturation.shards) > 0
			p.spread(now)
		}
		return
	}
	p.spread(now)
	p.spreadLeaders()
}

// spread moves replicas to other zones, from fuller nodes to others, and then from busier ones. It
// moves a leader's replica only if no other can move, and no shard that an operator has moved.
func (p *plan) spread(now wire.Instant) {
	if !p.reports.areMeasured() {
		return
	}
	shards := p.busiestFirst()
	// visit reports whether all replicas are where the map wants them afterwards.
	visit := func(shards iter.Seq2[int, *Shard]) bool {
		for _, s := range shards {
			if !p.planner.hand.stays(now, s.ID) {
				p.spreadShard(s)
			}
		}
		return !p.reports.AreMoving(&p.Map)
	}
	if !visit(slices.All(shards)) {
		return
	}
	// Zones and small disks may keep some nodes far from the average, and all others on one side
	// of it. Moves among those come later, because most replicas then move only once.
	p.shares.anyPair = true
	if !visit(slices.All(shards)) || p.shares.total.load == 0 {
		return
	}
	// Load decides which replica evens the sizes, not whether one does: it would move when the load
	// ends.
	p.shares.anyLoad = true
	if visit(slices.Backward(shards)) {
		p.spreadLoad(now, shards)
	}
}

// busiestFirst returns all shards, sorted by their writes.
func (p *plan) busiestFirst() []*Shard {
	var busy, quiet []*Shard
	p.all(func(s *Shard) {
		if p.shares.hasLoad(s.ID) {
			busy = append(busy, s)
		} else {
			quiet = append(quiet, s)
		}
	})
	slices.SortStableFunc(busy, func(a, b *Shard) int {
		return cmp.Compare(p.shares.shards[b.ID].load, p.shares.shards[a.ID].load)
	})
	return append(busy, quiet...)
}

// spreadShard moves one replica of a shard, if that helps zones or sizes. The system shard has no
// weight, so it moves only to other zones.
func (p *plan) spreadShard(s *Shard) {
	for _, from := range slices.Backward(s.Nodes) {
		if len(p.targets) == 0 {
			return
		}
		before := p.sharing(s, from)
		may := before > 0 || p.shares.evensSize(s.ID, from, p.targets[0])
		if p.moved[s.ID] || !may || !p.mayLeave(s, from) || p.awaitsMerge(s) {
			continue
		}
		p.move(s, from, func(to kv.NodeID) bool {
			after := p.sharingWithout(s, to, from)
			evens := p.shares.evensSize(s.ID, from, to) && p.shares.sparesLoad(s.ID, from, to) &&
				!p.planner.sizes.hasLeft(s.ID, to)
			return (after < before || after == before && evens) && p.staysRoomy(to, s)
		})
	}
}

// mayLeave reports whether a replica may move for balance: the others must all keep up.
func (p *plan) mayLeave(s *Shard, from kv.NodeID) bool {
	return p.reports.isSettled(s) ||
		slices.Contains(p.planner.saturation.starved, from) && p.reports.isSettledBut(s, from)
}

// sharing counts the other nodes of a shard in a node's zone.
func (p *plan) sharing(s *Shard, node kv.NodeID) int { return p.sharingWithout(s, node, node) }

// sharingWithout is sharing without counting one of the nodes.
func (p *plan) sharingWithout(s *Shard, node, without kv.NodeID) int {
	zone, count := p.planner.zones[node], 0
	if zone == "" {
		return 0
	}
	for _, id := range s.Nodes {
		if id != node && id != without && p.planner.zones[id] == zone {
			count++
		}
	}
	return count
}

// move replaces a node of a shard, or adds one if from is 0. It chooses the first that fits: if
// possible one that is not getting full, and in the zone with the fewest other nodes of the
// shard. A shard that is to be merged moves only with the one that takes its keys.
func (p *plan) move(s *Shard, from kv.NodeID, fits func(to kv.NodeID) bool) {
	leader := p.reports.leaderOf(s.ID)
	if s.Merge != nil || p.paced && p.sending[leader] {
		return
	}
	size, best, least := p.reports.sizeOf(s), -1, 0
	for i, to := range p.targets {
		if slices.Contains(s.Nodes, to) || p.lost[to] || !fits(to) ||
			!p.reports.hasRoom(to, &p.Map, s) {
			continue
		}
		cost := p.sharingWithout(s, to, from)
		if p.reports.fill(to, size) > fillMax {
			cost += len(s.Nodes) + 1 // more than in any zone
		}
		if best < 0 || cost < least {
			best, least = i, cost
		}
		if cost == 0 {
			break
		}
	}
	if best < 0 {
		return
	}
	to := p.targets[best]
	p.targets = slices.Delete(p.targets, best, best+1)
	s.Nodes = slices.Clone(s.Nodes)
	if at := slices.Index(s.Nodes, from); at >= 0 {
		s.Nodes[at] = to
		if s.ID == kv.SystemShard && at == 0 {
			p.preferLeader(s)
		}
	} else {
		s.Nodes = append(s.Nodes, to)
	}
	if s.ID != kv.SystemShard {
		p.shares.move(s.ID, from, to)
	}
	p.incoming[to] += incomingCost(s, size, p.shares.hasLoad(s.ID))
	if p.incoming[to] < p.limit {
		at, _ := slices.BinarySearchFunc(p.targets, to, p.emptierFirst)
		p.targets = slices.Insert(p.targets, at, to)
	}
	p.transit.coming += size
	p.transit.going[from] += size
	p.moved[s.ID], p.sending[leader] = true, true
	lost := p.lost[from] || from != 0 && !p.reports.reached[from]
	p.moves = append(p.moves, Move{Shard: s.ID, From: from, To: to, Lost: lost})
}

// preferLeader makes a shard's leader its first node, so that it goes on leading. The planner runs
// on the leader of the system shard, and another one would wait for lost nodes anew.
func (p *plan) preferLeader(s *Shard) {
	if st := p.reports.leaders[s.ID]; st != nil {
		if i := slices.Index(s.Nodes, st.Leader); i > 0 {
			s.Nodes[0], s.Nodes[i] = s.Nodes[i], s.Nodes[0]
		}
	}
}
