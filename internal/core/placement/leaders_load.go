package placement

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// reliefPart is the least part of its load that the busiest node loses by a chain.
const reliefPart = 4

// relieveBusiest is spreadByChains for busy shards: the nodes with room may have no replica of
// those that the busiest node leads. It takes a chain that leaves all its nodes well below that
// one's load, and lowers the sum of squares, so that single moves don't undo it.
func (l *leaderMoves) relieveBusiest() {
	busy := map[kv.NodeID][]*Shard{}
	for s := range l.DataShards {
		if l.led.hasLoad(s.ID) && l.followed[s.ID] == 0 && l.mayLead(s, s.Nodes[0]) &&
			l.mayChange(s) {
			busy[s.Nodes[0]] = append(busy[s.Nodes[0]], s)
		}
	}
	from := slices.MaxFunc(l.Nodes, func(a, b Node) int {
		return cmp.Compare(l.led.nodes[a.ID].load, l.led.nodes[b.ID].load)
	}).ID
	gets := map[kv.NodeID]*Shard{from: nil}
	end := l.findRelief(from, busy, gets)
	var chain []kv.NodeID
	for to := end; gets[to] != nil; to = gets[to].Nodes[0] {
		chain = append(chain, to)
	}
	if l.chainGain(chain, gets) > 0 {
		for _, to := range chain {
			l.change(gets[to], to)
		}
	}
}

// findRelief returns the last node of the shortest chain, 0 for none. It adds the nodes that it
// visits to gets, each with the shard that it would get.
func (l *leaderMoves) findRelief(
	from kv.NodeID, busy map[kv.NodeID][]*Shard, gets map[kv.NodeID]*Shard,
) kv.NodeID {
	loadMax := l.led.nodes[from].load * (1 - 1.0/reliefPart)
	// fits reports whether a node may have its load with the shard that it gets, less some. One
	// that has no other busy shard may: a saturated node serves less than its clients would ask.
	fits := func(node kv.NodeID, less float64) bool {
		kept := l.led.nodes[node].load - less
		if s := gets[node]; s != nil {
			return kept < negligible || kept+l.led.shards[s.ID].load <= loadMax
		}
		return kept <= loadMax
	}
	for queue := []kv.NodeID{from}; len(queue) > 0; queue = queue[1:] {
		for _, s := range busy[queue[0]] {
			if !fits(queue[0], l.led.shards[s.ID].load) {
				continue
			}
			for _, to := range s.Nodes[1:] {
				if _, searched := gets[to]; searched || l.given[to] {
					continue
				}
				if gets[to], queue = s, append(queue, to); fits(to, 0) {
					return to
				}
			}
		}
	}
	return 0
}

// chainGain returns by how much a chain lowers the sum of the squares of the shares.
func (l *leaderMoves) chainGain(chain []kv.NodeID, gets map[kv.NodeID]*Shard) (gain float64) {
	square := func(w weight) float64 { return w.size*w.size + w.load*w.load }
	var gives weight // of the node that gets the next shard
	for _, to := range chain {
		has, got := l.led.nodes[to], l.led.shards[gets[to].ID]
		gain, gives = gain+square(has)-square(has.plus(got).minus(gives)), got
	}
	if len(chain) > 0 {
		first := l.led.nodes[gets[chain[len(chain)-1]].Nodes[0]]
		gain += square(first) - square(first.minus(gives))
	}
	return gain
}
