package placement

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// clientNodes has, for each shard that has one, the node through which most of its requests
// come. If that node leads the shard, it need not forward them.
type clientNodes map[kv.ShardID]clientNode

// clientNode is a node through which most requests came, from first to last.
type clientNode struct {
	id          kv.NodeID
	first, last wire.Instant
}

const (
	// clientsPause is how long requests must come through a node before the leader follows them,
	// and how long it stays once they don't.
	clientsPause = wire.Instant(time.Minute)
	// A node takes leaders for their clients' sake up to clientsLoadPart of the average load, or
	// up to the load of one busy shard. It keeps them up to clientsKeptPart of that limit.
	clientsLoadPart = 1.25
	clientsKeptPart = 1.25
)

func (n clientNode) isSteady() bool { return n.last-n.first >= clientsPause }

// look returns c with what the leaders report now.
func (c clientNodes) look(now wire.Instant, m *Map, r *Reports) clientNodes {
	next := clientNodes{}
	for s := range m.DataShards {
		shard, from := s.ID, kv.NodeID(0)
		if st := r.leaders[shard]; st != nil {
			from = st.Traffic.MostlyFrom
		}
		switch known := c[shard]; {
		case from != 0 && from == known.id:
			next[shard] = clientNode{from, known.first, now}
		case known.isSteady() && now-known.last < clientsPause:
			next[shard] = known // a burst elsewhere, or a new leader has not counted yet
		case from != 0:
			next[shard] = clientNode{from, now, now}
		}
	}
	return next
}

// followClients returns the node that should lead a shard because its clients ask there. No node
// gets more than its share of leaders or load in this way. Leaders that are there already
// come first.
func (p *plan) followClients(led *shares) map[kv.ShardID]kv.NodeID {
	nodes := max(1, len(p.shares.nodes))
	countMax := float64((p.DataShardCount() + nodes - 1) / nodes)
	loadMax := max(busyLeaders, clientsLoadPart*led.total.load/float64(nodes))
	chosen, taken := map[kv.ShardID]kv.NodeID{}, map[kv.NodeID]weight{}
	choose := func(leading bool, loadMax float64) {
		for s := range p.DataShards {
			to := p.planner.clients[s.ID]
			leads := to.id == s.Nodes[0]
			if !to.isSteady() || leads != leading || !leads && !p.mayLead(s, to.id) ||
				p.reports.avoidsLeading(to.id) {
				continue
			}
			sum := taken[to.id].plus(led.shards[s.ID])
			if sum.size <= countMax && (sum.size == 1 || sum.load <= loadMax) {
				chosen[s.ID], taken[to.id] = to.id, sum
			}
		}
	}
	choose(true, loadMax*clientsKeptPart)
	choose(false, loadMax)
	return chosen
}

// mayLead reports whether a node has a replica of a shard, and may become its leader. It may not
// if an operator has chosen another leader than the map.
func (p *plan) mayLead(s *Shard, node kv.NodeID) bool {
	st := p.reports.leaders[s.ID]
	return st != nil && st.Leader == s.Nodes[0] && slices.Contains(s.Nodes, node)
}
