package placement

import (
	"cmp"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// loadMoves moves replicas from busy nodes to others, once the sizes are balanced. It makes no
// move after which a replica would move for its size. So the two rules do not undo one another, and
// nothing moves when the load ends.
type loadMoves struct {
	*plan
	// latest has the shares by the last reports. An average outlasts the load, so a move must
	// help by both.
	latest shares
	// held has the shards of each node before these moves, the smallest first, and done those
	// that have moved since.
	held  map[kv.NodeID][]*Shard
	done  []*Shard
	now   wire.Instant
	tries int
}

// A plan tries about triesMax moves at most, each in exchange for at most partnersMax other
// replicas.
const (
	triesMax    = 1000
	partnersMax = 8
)

// spreadLoad moves replicas of the shards, which are sorted with the busiest first.
func (p *plan) spreadLoad(now wire.Instant, shards []*Shard) {
	l := loadMoves{
		plan: p, latest: copyShares(&p.Map, p.reports, p.planner.loads.latestWrites),
		held: map[kv.NodeID][]*Shard{}, now: now,
	}
	if p.planner.past.isAtRest(now) {
		p.shares.noise = p.shares.slack.load / noisePart
	}
	for _, s := range slices.SortedStableFunc(slices.Values(shards), func(a, b *Shard) int {
		return cmp.Compare(l.size(a), l.size(b))
	}) {
		for _, id := range s.Nodes {
			if s.ID != kv.SystemShard {
				l.held[id] = append(l.held[id], s)
			}
		}
	}
	slices.SortStableFunc(p.targets, func(a, b kv.NodeID) int {
		return cmp.Compare(p.shares.nodes[a].load, p.shares.nodes[b].load)
	})
	for _, s := range shards {
		if l.tries < triesMax && p.shares.hasLoad(s.ID) && l.mayMove(s) {
			l.moveCopy(s)
		}
	}
}

func (l *loadMoves) size(s *Shard) float64 { return l.shares.shards[s.ID].size }

func (l *loadMoves) mayMove(s *Shard) bool {
	return !l.moved[s.ID] && !l.planner.hand.stays(l.now, s.ID) && l.reports.isSettled(s) &&
		!l.awaitsMerge(s)
}

// moveCopy moves one replica of a shard, if that helps: to the quietest node that can take it, and
// the leader's replica only if no other can move.
func (l *loadMoves) moveCopy(s *Shard) {
	for _, from := range slices.Backward(s.Nodes) {
		for _, to := range l.targets {
			if !l.shares.evensLoad(s.ID, from, to) {
				continue
			}
			if l.latest.evensLoad(s.ID, from, to) && l.canGo(s, from, to, 0) &&
				l.try(exchange{busy: s, from: from, to: to}) {
				return
			}
		}
	}
}

// canGo reports whether a node can take another's replica now, while besides more bytes are copied.
func (l *loadMoves) canGo(s *Shard, from, to kv.NodeID, besides int64) bool {
	return slices.Contains(l.targets, to) && !l.lost[to] && l.keepsZones(s, from, to) &&
		!l.planner.past.hasLeft(s.ID, to) && l.reports.hasRoom(to, &l.Map, s) &&
		l.staysRoomyBesides(to, s, besides)
}

// keepsZones reports whether a node lacks a shard, and its zone suits the replica of another as
// well.
func (l *loadMoves) keepsZones(s *Shard, from, to kv.NodeID) bool {
	return !slices.Contains(s.Nodes, to) && l.sharingWithout(s, to, from) <= l.sharing(s, from)
}

// exchange is the move of a busy replica, and of a quieter one the other way, nil for none.
type exchange struct {
	busy, quiet *Shard
	from, to    kv.NodeID
}

// try makes the move of a busy replica if the sizes allow it, alone or in exchange for another.
func (l *loadMoves) try(e exchange) bool {
	l.tries++
	if !l.keepsSizes(e) {
		partners := l.partners(e)
		at := slices.IndexFunc(partners, func(quiet *Shard) bool {
			return l.keepsSizes(exchange{e.busy, quiet, e.from, e.to})
		})
		if at < 0 {
			return false
		}
		l.moveTo(partners[at], e.to, e.from)
	}
	l.moveTo(e.busy, e.from, e.to)
	return true
}

func (l *loadMoves) moveTo(s *Shard, from, to kv.NodeID) {
	l.move(s, from, func(id kv.NodeID) bool { return id == to })
	l.latest.move(s.ID, from, to)
	l.done = append(l.done, s)
}

// partners returns replicas that could go the other way, those nearest in size first.
func (l *loadMoves) partners(e exchange) (quiet []*Shard) {
	if !slices.Contains(l.targets, e.from) {
		return nil
	}
	for _, s := range l.held[e.to] {
		if l.shares.isQuieter(s.ID, e.busy.ID) && l.latest.isQuieter(s.ID, e.busy.ID) &&
			l.canGo(s, e.to, e.from, l.reports.sizeOf(e.busy)) && l.mayMove(s) {
			quiet = append(quiet, s)
		}
	}
	slices.SortStableFunc(quiet, func(a, b *Shard) int {
		return cmp.Compare(math.Abs(l.size(a)-l.size(e.busy)), math.Abs(l.size(b)-l.size(e.busy)))
	})
	return quiet[:min(len(quiet), partnersMax)]
}

// keepsSizes reports whether no replica would move for its size after an exchange. None does
// before, so it looks only at the shards that move, and at nodes whose sizes get further apart.
func (l *loadMoves) keepsSizes(e exchange) bool {
	moving, net := []*Shard{withCopyOn(e.busy, e.from, e.to)}, l.size(e.busy)
	if e.quiet != nil {
		moving, net = append(moving, withCopyOn(e.quiet, e.to, e.from)), net-l.size(e.quiet)
	}
	growth := map[kv.NodeID]float64{e.from: -net, e.to: net}
	for _, n := range l.Nodes {
		for _, id := range []kv.NodeID{e.from, e.to} {
			if l.wouldGive(e, id, n.ID, growth) || l.wouldGive(e, n.ID, id, growth) {
				return false
			}
		}
	}
	return !slices.ContainsFunc(append(moving, l.done...), func(s *Shard) bool {
		return l.wouldMove(s, growth)
	})
}

// wouldMove reports whether any replica of a shard would move for its size.
func (l *loadMoves) wouldMove(s *Shard, growth map[kv.NodeID]float64) bool {
	for _, from := range s.Nodes {
		for _, to := range l.Nodes {
			if l.isTooFar(s, from, to.ID, growth) && l.couldGo(s, from, to.ID, growth) {
				return true
			}
		}
	}
	return false
}

// withCopyOn returns a shard as it is after a move.
func withCopyOn(s *Shard, from, to kv.NodeID) *Shard {
	after := *s
	after.Nodes = slices.Clone(s.Nodes)
	after.Nodes[slices.Index(s.Nodes, from)] = to
	return &after
}

// wouldGive reports whether an exchange would make a node give another a replica that has not
// moved.
func (l *loadMoves) wouldGive(e exchange, from, to kv.NodeID, growth map[kv.NodeID]float64) bool {
	if growth[from] <= growth[to] {
		return false
	}
	for _, s := range l.held[from] {
		if !l.isTooFar(s, from, to, growth) {
			break // nor for larger ones
		}
		if s != e.busy && s != e.quiet && !l.moved[s.ID] && l.couldGo(s, from, to, growth) {
			return true
		}
	}
	return false
}

// isTooFar reports whether two nodes would differ by enough for a replica to move between them. An
// exchange may use only half of the margin, since sizes change.
func (l *loadMoves) isTooFar(s *Shard, from, to kv.NodeID, growth map[kv.NodeID]float64) bool {
	grown, margin := growth[from]-growth[to], l.shares.sizeMargin(s.ID)
	if grown > 0 {
		margin /= 2
	}
	return l.shares.nodes[from].size-l.shares.nodes[to].size+grown-l.size(s) > margin
}

// couldGo reports whether zones and disks would let a replica move, now or later.
func (l *loadMoves) couldGo(s *Shard, from, to kv.NodeID, growth map[kv.NodeID]float64) bool {
	return l.reports.isFit(to) && l.keepsZones(s, from, to) &&
		l.Node(to).State == NodeMember &&
		l.reports.fill(to, l.reports.sizeOf(s)+int64(growth[to])) <= fillMax
}
