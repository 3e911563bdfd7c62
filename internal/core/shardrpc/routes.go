package shardrpc

import (
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// routes caches where to send each shard's requests when no local replica knows the leader.
type routes struct {
	// leaders are the nodes that others named as leaders, or that are tried next.
	leaders map[kv.ShardID]route
	// replicas temporarily overrides the default replica after it failed to answer.
	replicas map[kv.ShardID]route
	// former has the nodes that earlier maps assign to a shard, until one of its current
	// nodes has answered. A shard stays where it was until it is copied.
	former map[kv.ShardID][]kv.NodeID
}

// newRoutes returns the routes of a node that starts with a map. It has seen no earlier ones, so
// any shard may still be on the nodes that are being emptied.
func newRoutes(m *placement.Map) routes {
	r := routes{
		leaders: map[kv.ShardID]route{}, replicas: map[kv.ShardID]route{},
		former: map[kv.ShardID][]kv.NodeID{},
	}
	for _, node := range m.Nodes {
		if node.State != placement.NodeLeaving && node.State != placement.NodeDrained {
			continue
		}
		for id, s := range m.ByID() {
			if !slices.Contains(s.Nodes, node.ID) {
				r.former[id] = append(r.former[id], node.ID)
			}
		}
	}
	return r
}

type route struct {
	node kv.NodeID
	// known is true if the node was named as leader or answered as one, and false for a guess.
	known bool
	since wire.Instant
}

// avoidFor is how long a replica that could not answer is not asked.
const avoidFor = wire.Instant(10 * time.Second)

// LeaderOf returns a shard's leader if it is known. Otherwise it guesses: the shard's
// nodes round-robin, this one first.
func (c *Client) LeaderOf(shard kv.ShardID) kv.NodeID {
	if leader := c.localLeader(shard); leader != 0 {
		return leader
	}
	return c.guessLeader(shard)
}

// localLeader returns the leader known to the shard's local replica, or 0.
func (c *Client) localLeader(shard kv.ShardID) kv.NodeID {
	if c.cfg.Leader == nil {
		return 0
	}
	return c.cfg.Leader(shard)
}

func (c *Client) guessLeader(shard kv.ShardID) kv.NodeID {
	if r, ok := c.routes.leaders[shard]; ok {
		return r.node
	}
	nodes := c.nodesOf(shard)
	if slices.Contains(nodes, c.cfg.Node) {
		return c.cfg.Node
	}
	return nodes[0]
}

// KnownLeader returns the leader of a shard according to the last response, 0 if there
// was none.
func (c *Client) KnownLeader(shard kv.ShardID) kv.NodeID {
	if r := c.routes.leaders[shard]; r.known {
		return r.node
	}
	return 0
}

// replicaOf picks the node for an AnyReplica request, preferring this one. Nodes without
// a replica pick different ones, to spread the load.
func (c *Client) replicaOf(now wire.Instant, shard kv.ShardID) kv.NodeID {
	if r, ok := c.routes.replicas[shard]; ok && now < r.since+avoidFor {
		return r.node
	}
	return c.nearest(shard)
}

func (c *Client) nearest(shard kv.ShardID) kv.NodeID {
	nodes := c.nodesOf(shard)
	if slices.Contains(nodes, c.cfg.Node) {
		return c.cfg.Node
	}
	return nodes[int(c.cfg.Node)%len(nodes)] // other nodes ask others
}

// Avoid makes the next try of a call go to another node, as the last one could not
// answer.
func (c *Client) Avoid(now wire.Instant, call *Call) {
	if call.Policy.AnyReplica {
		c.avoidReplica(now, call.Shard, call.to)
		return
	}
	c.avoidLeader(call.Shard, call.to)
}

// avoidLeader makes requests for the leader go to the next node of the shard. If many
// calls report the same node, only the first changes something.
func (c *Client) avoidLeader(shard kv.ShardID, node kv.NodeID) {
	if c.guessLeader(shard) == node {
		c.routes.leaders[shard] = route{node: c.nextNode(shard, node)}
	}
}

func (c *Client) avoidReplica(now wire.Instant, shard kv.ShardID, node kv.NodeID) {
	if c.replicaOf(now, shard) == node {
		c.routes.replicas[shard] = route{node: c.nextNode(shard, node), since: now}
	}
}

// avoidNode routes requests away from an unreachable node.
func (c *Client) avoidNode(now wire.Instant, node kv.NodeID) {
	for shard, r := range c.routes.leaders {
		if r.node == node {
			c.avoidLeader(shard, node)
		}
	}
	for shard, r := range c.routes.replicas {
		if r.node == node {
			c.avoidReplica(now, shard, node)
		}
	}
}

// nextNode returns the node to try after node, cycling through the shard's current and
// former nodes.
func (c *Client) nextNode(shard kv.ShardID, node kv.NodeID) kv.NodeID {
	nodes := c.holders(shard)
	return nodes[(slices.Index(nodes, node)+1)%len(nodes)]
}

// holders returns the nodes that may have a replica of a shard.
func (c *Client) holders(shard kv.ShardID) []kv.NodeID {
	nodes := c.nodesOf(shard)
	return append(nodes[:len(nodes):len(nodes)], c.routes.former[shard]...)
}

// FormerNode returns the previous holder of a shard that is moving to this node alone, or
// 0. If the shard is also assigned to other nodes it returns 0: they know more, and the
// previous holder may be lost.
func (c *Client) FormerNode(shard kv.ShardID) kv.NodeID {
	former, nodes := c.routes.former[shard], c.nodesOf(shard)
	if len(former) == 0 || len(nodes) != 1 || nodes[0] != c.cfg.Node {
		return 0
	}
	return former[0]
}

// updateRoutes adapts the routes to a new map.
func (c *Client) updateRoutes(before *placement.Map) {
	c.moved(&before.System, &c.shards.System)
	for old := range before.DataShards {
		if s := c.Shard(old.ID); s != nil {
			c.moved(old, s)
		}
	}
	for shard, former := range c.routes.former {
		former = slices.DeleteFunc(former, c.shards.IsGone)
		if c.routes.former[shard] = former; len(former) == 0 || c.Shard(shard) == nil {
			delete(c.routes.former, shard)
		}
	}
	for _, known := range []map[kv.ShardID]route{c.routes.leaders, c.routes.replicas} {
		maps.DeleteFunc(known, func(shard kv.ShardID, to route) bool {
			return c.Shard(shard) == nil || !slices.Contains(c.holders(shard), to.node)
		})
	}
}

// moved remembers the nodes that a shard has left, most recent first.
func (c *Client) moved(from, to *placement.Shard) {
	if slices.Equal(from.Nodes, to.Nodes) {
		return
	}
	var former []kv.NodeID
	for _, node := range slices.Concat(from.Nodes, c.routes.former[to.ID]) {
		if !slices.Contains(to.Nodes, node) && !slices.Contains(former, node) {
			former = append(former, node)
		}
	}
	c.routes.former[to.ID] = former
}
