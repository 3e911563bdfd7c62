package placement

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// leaderMoves changes the preferred leaders of shards, which have the first place in their nodes.
type leaderMoves struct {
	*plan
	led shares
	// followed has the shards that are to be led by the node that their clients ask.
	followed map[kv.ShardID]kv.NodeID
	// given has the nodes that get no further leader by this plan: they may avoid leading, or the
	// cost of those that they got has reached the limit.
	given map[kv.NodeID]bool
	cost  map[kv.NodeID]int64
}

// spreadLeaders moves leaders to the nodes that their clients ask, and others to nodes that lead
// few shards, or quiet ones.
func (p *plan) spreadLeaders() {
	l := leaderMoves{
		plan: p, led: leaderShares(&p.Map, &p.planner.loads), given: map[kv.NodeID]bool{},
		cost: map[kv.NodeID]int64{},
	}
	for id := range p.reports.reached {
		l.given[id] = !p.planner.saturation.takesLeaders(id, p.reports)
	}
	p.all(l.relieve)
	l.followed = p.followClients(&l.led)
	for s := range p.DataShards {
		to := cmp.Or(l.followed[s.ID], l.led.best(s, l.given))
		if to != s.Nodes[0] && !l.given[to] && l.mayChange(s) {
			l.change(s, to)
		}
	}
	if len(p.moves) == 0 && p.planner.loads.capacity > 0 {
		l.relieveBusiest()
	}
	if len(p.moves) == 0 && !p.reports.AreMoving(&p.Map) {
		l.spreadByChains()
	}
}

// relieve takes a shard from a leader that avoids leading. It goes to the node that leads the
// fewest.
func (l *leaderMoves) relieve(s *Shard) {
	if !l.reports.avoidsLeading(s.Nodes[0]) || !l.mayChange(s) {
		return
	}
	isGiven := func(id kv.NodeID) bool { return l.given[id] }
	others := slices.DeleteFunc(slices.Clone(s.Nodes), isGiven)
	if len(others) == 0 {
		return
	}
	l.change(s, slices.MinFunc(others, func(a, b kv.NodeID) int {
		return cmp.Compare(l.led.nodes[a].size, l.led.nodes[b].size)
	}))
	l.moved[s.ID], l.moves[len(l.moves)-1].Avoided = true, true
}

func (l *leaderMoves) mayChange(s *Shard) bool {
	return !l.moved[s.ID] && l.planner.saturation.isSettled(s, l.reports) && !l.awaitsMerge(s)
}

func (l *leaderMoves) change(s *Shard, to kv.NodeID) {
	first, at := s.Nodes[0], slices.Index(s.Nodes, to)
	s.Nodes = slices.Clone(s.Nodes)
	s.Nodes[0], s.Nodes[at] = to, first
	l.led.move(s.ID, first, to)
	l.cost[to] += incomingCost(s, 0, l.led.hasLoad(s.ID))
	l.given[to] = l.cost[to] >= l.limit
	l.moves = append(l.moves, Move{Shard: s.ID, ClientNode: l.followed[s.ID]})
}

// spreadByChains evens the numbers of leaders where no single move can: a node that leads few
// shards may have no replica of those of a node that leads many. Then each node between the two
// gets one shard and hands on another. Only shards without load move, so the loads stay as they
// are.
func (l *leaderMoves) spreadByChains() {
	mostFirst := slices.DeleteFunc(slices.Clone(l.Nodes), func(n Node) bool {
		return n.State != NodeMember || l.reports.avoidsLeading(n.ID)
	})
	count := func(n Node) float64 { return l.led.nodes[n.ID].size }
	slices.SortStableFunc(mostFirst, func(a, b Node) int { return cmp.Compare(count(b), count(a)) })
	if len(mostFirst) == 0 || count(mostFirst[0])-count(mostFirst[len(mostFirst)-1]) < 2 {
		return
	}
	movable := l.quietShards()
	// No node is searched twice, so the time is linear in the number of shards.
	reachedBy := map[kv.NodeID]*Shard{}
	for _, from := range mostFirst {
		if _, searched := reachedBy[from.ID]; searched {
			continue
		}
		for to := l.findChain(from.ID, movable, reachedBy); reachedBy[to] != nil; {
			s := reachedBy[to]
			before := s.Nodes[0]
			l.change(s, to)
			to = before
		}
	}
}

// quietShards returns, by their leaders, the shards that a chain may move: those without load,
// whose leaders neither clients nor an operator have chosen.
func (l *leaderMoves) quietShards() map[kv.NodeID][]*Shard {
	quiet := map[kv.NodeID][]*Shard{}
	for s := range l.DataShards {
		if !l.led.hasLoad(s.ID) && l.followed[s.ID] == 0 && l.mayLead(s, s.Nodes[0]) &&
			l.mayChange(s) {
			quiet[s.Nodes[0]] = append(quiet[s.Nodes[0]], s)
		}
	}
	return quiet
}

// findChain returns the nearest node that leads at least two shards fewer than from, 0 for none.
// It adds the nodes that it visits to reachedBy, each with the shard that it would get.
func (l *leaderMoves) findChain(
	from kv.NodeID, movable map[kv.NodeID][]*Shard, reachedBy map[kv.NodeID]*Shard,
) kv.NodeID {
	reachedBy[from] = nil
	for queue := []kv.NodeID{from}; len(queue) > 0; queue = queue[1:] {
		for _, s := range movable[queue[0]] {
			for _, to := range s.Nodes[1:] {
				if _, searched := reachedBy[to]; searched || l.given[to] {
					continue
				}
				reachedBy[to], queue = s, append(queue, to)
				if l.led.nodes[from].size-l.led.nodes[to].size >= 2 {
					return to
				}
			}
		}
	}
	return 0
}
