package shardrpc

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// mapTimeout is how long to wait for a shard map before another node is asked,
	// mapLifetime the deadline for all tries.
	mapTimeout  = timing.RoundTrip
	mapLifetime = timing.Commit
	// movedPause is the minimum interval between map requests caused by leaderless shards.
	movedPause = wire.Instant(time.Second)
)

// Map returns the shard map that requests are routed by.
func (c *Client) Map() *placement.Map { return c.shards }

// Shard is like Map().Shard, in constant time.
func (c *Client) Shard(id kv.ShardID) *placement.Shard { return c.byID[id] }

// UpdateMap installs m if it is newer, and reports whether it did. It then ends the
// misrouted calls, and treats nodes that have left the cluster as unreachable.
func (c *Client) UpdateMap(now wire.Instant, m *placement.Map) bool {
	if !m.NewerThan(c.shards) {
		return false
	}
	before := c.shards
	c.shards, c.byID = m, m.ByID()
	c.updateRoutes(before)
	if c.cfg.MapChanged != nil {
		c.cfg.MapChanged(now, m)
	}
	for _, call := range c.calls {
		if call.state == misrouted {
			c.end(now, call, &wire.Response{Code: wire.CodeWrongShard})
		}
	}
	for i := range m.Nodes {
		if id := m.Nodes[i].ID; m.IsGone(id) && !before.IsGone(id) {
			c.Unreachable(now, id)
		}
	}
	return true
}

// onWrongShard handles CodeWrongShard. It delays Done until rerouting can help: until there is
// a newer map, or a backoff has passed.
func (c *Client) onWrongShard(now wire.Instant, from kv.NodeID, call *Call, resp *wire.Response) {
	if call.Policy.AnyReplica {
		c.avoidReplica(now, call.Shard, from) // it may be behind
	}
	if call.version < c.shards.Version() {
		c.end(now, call, resp)
		return
	}
	c.RefreshMap(now)
	if call.Policy.OneTry {
		c.end(now, call, resp)
		return
	}
	if call.Policy.AskOthers && call.tries < len(c.nodesOf(call.Shard)) {
		c.send(now, call)
		return
	}
	call.state, call.dueAt = misrouted, now+RetryMax
}

// announcement says that a node has a version of the map. node is 0 once it was asked for it.
type announcement struct {
	node    kv.NodeID
	version uint64
}

// MapAnnounced tells the client that from has the given map version. If it is newer, the
// client fetches it from that node, since others may not have it yet. Only one fetch is
// in flight at a time, so versions may be skipped.
func (c *Client) MapAnnounced(now wire.Instant, from kv.NodeID, version uint64) {
	if version >= c.announced.version {
		c.announced = announcement{node: from, version: version}
	}
	c.requestAnnounced(now)
}

func (c *Client) requestAnnounced(now wire.Instant) {
	if c.lacksAnnounced() {
		c.RefreshMap(now)
	}
}

// lacksAnnounced reports whether a newer map was announced, and not asked for yet.
func (c *Client) lacksAnnounced() bool {
	return c.announced.node != 0 && c.announced.version > c.shards.Version()
}

// RefreshMap requests a newer map, unless a request is already in flight. It asks a
// replica of the system shard first.
func (c *Client) RefreshMap(now wire.Instant) {
	call := &c.mapCall
	if call.Pending() {
		return
	}
	call.Shard = kv.SystemShard
	call.Request = wire.Request{Maintenance: wire.Maintenance{
		Map: &wire.MapRequest{Known: c.shards.Version()},
	}}
	call.Policy = Policy{AnyReplica: true, Timeout: mapTimeout, Lifetime: mapLifetime}
	call.Done = c.receiveMap
	c.Do(now, call)
}

// receiveMap handles the response to mapCall. A replica may be stale, so it tries the
// next one while calls still wait for a newer map.
func (c *Client) receiveMap(now wire.Instant, resp *wire.Response) {
	defer c.requestAnnounced(now)
	if resp.Map == nil {
		return // the next refusal makes another request
	}
	if len(resp.Map.Data) > 0 {
		m, err := placement.DecodeMap(resp.Map.Data)
		if err == nil && c.UpdateMap(now, &m) {
			return
		}
	}
	c.Avoid(now, &c.mapCall)
	for _, call := range c.calls {
		if call.state == misrouted {
			c.Retry(now, &c.mapCall)
			return
		}
	}
}

// mapSource picks the node to ask for the map. The node that announced it gets one try,
// then replicas of the system shard. Every third try goes round-robin to any other node,
// because after a long absence all known system replicas may have left.
func (c *Client) mapSource(now wire.Instant) kv.NodeID {
	if node := c.announced.node; c.lacksAnnounced() {
		c.announced.node = 0
		return node
	}
	c.mapTries++
	leader := c.KnownLeader(kv.SystemShard)
	if leader != 0 && !slices.Contains(c.shards.System.Nodes, leader) && c.mapTries%3 != 0 {
		return leader // the shard has moved there
	}
	if c.mapTries%3 == 0 {
		nodes := c.knownNodes()
		for i := range nodes {
			id := nodes[(c.mapTries/3+i)%len(nodes)]
			if id != c.cfg.Node && !c.shards.IsGone(id) {
				return id
			}
		}
	}
	return c.replicaOf(now, kv.SystemShard)
}

// knownNodes returns the map's nodes. If the map has no node list yet, it returns the
// nodes that hold user shards but not the system shard.
func (c *Client) knownNodes() (ids []kv.NodeID) {
	for _, n := range c.shards.Nodes {
		ids = append(ids, n.ID)
	}
	if ids != nil {
		return ids
	}
	for i := range c.shards.Shards {
		ids = append(ids, c.shards.Shards[i].Nodes...)
	}
	slices.Sort(ids)
	return slices.DeleteFunc(slices.Compact(ids), func(id kv.NodeID) bool {
		return slices.Contains(c.shards.System.Nodes, id)
	})
}

// nodesOf returns the nodes that hold a shard. For an unknown shard it returns those of
// the system shard, which know where it is.
func (c *Client) nodesOf(shard kv.ShardID) []kv.NodeID {
	if s := c.Shard(shard); s != nil {
		return s.Nodes
	}
	return c.shards.System.Nodes
}
