package shardrpc

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// mapTimeout is how long to wait for a shard map before another node is asked,
	// mapLifetime how long to ask at all.
	mapTimeout  = wire.Instant(300 * time.Millisecond)
	mapLifetime = wire.Instant(time.Second)
	// movedPause is the time between two requests for the map because shards have no
	// leader.
	movedPause = wire.Instant(time.Second)
)

// Map returns the shard map that requests are routed by.
func (c *Client) Map() *placement.Map { return c.shards }

// Shard is Map().Shard, but does not search.
func (c *Client) Shard(id kv.ShardID) *placement.Shard { return c.byID[id] }

// UpdateMap replaces the shard map if m is newer, and reports whether it is. The calls
// that were refused for the keys of another shard end then. Nodes that have left the
// cluster are unreachable from then on.
func (c *Client) UpdateMap(now wire.Instant, m *placement.Map) bool {
	if !m.NewerThan(c.shards) {
		return false
	}
	before := c.shards
	c.shards, c.byID = m, m.ByID()
	c.follow(before)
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

// refused handles a call for keys that the shard does not have. Its owner hears of it
// when it can do better: if there is a newer map, or after a pause.
func (c *Client) refused(now wire.Instant, from kv.NodeID, call *Call, resp *wire.Response) {
	if call.Policy.AnyReplica {
		c.avoidReplica(now, call.Shard, from) // it may be behind
	}
	if call.version < c.shards.Version() {
		c.end(now, call, resp)
		return
	}
	c.requestMap(now)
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

// RefreshMap asks for a newer map, unless that is under way.
func (c *Client) RefreshMap(now wire.Instant) { c.requestMap(now) }

// announcement says that a node has a version of the map. node is 0 once it was asked for it.
type announcement struct {
	node    kv.NodeID
	version uint64
}

// MapAnnounced reports that a node has a version of the map. If that is newer, the client
// asks this node for it, since others may not have it yet. It asks for one map at a time,
// so it skips versions if they come faster than that.
func (c *Client) MapAnnounced(now wire.Instant, from kv.NodeID, version uint64) {
	if version >= c.announced.version {
		c.announced = announcement{node: from, version: version}
	}
	c.requestAnnounced(now)
}

func (c *Client) requestAnnounced(now wire.Instant) {
	if c.lacksAnnounced() {
		c.requestMap(now)
	}
}

// lacksAnnounced reports whether a newer map was announced, and not asked for yet.
func (c *Client) lacksAnnounced() bool {
	return c.announced.node != 0 && c.announced.version > c.shards.Version()
}

// requestMap asks for a newer map, first a replica of the system shard.
func (c *Client) requestMap(now wire.Instant) {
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

// receiveMap takes the answer. Any replica may be behind: while calls wait for a newer
// map, the next one is asked.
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

// mapSource returns the node to ask for the map: once the one that has announced it, else a
// replica of the system shard or, every third time, any other node in turn. After a node was
// away for long, all replicas of the system shard that it knows of may have left.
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

// knownNodes returns the nodes of the map. If it has no list of them yet, it returns those
// that have only other shards than the system shard.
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

// nodesOf returns the nodes that have a shard. Those of the system shard know where the
// others are.
func (c *Client) nodesOf(shard kv.ShardID) []kv.NodeID {
	if s := c.Shard(shard); s != nil {
		return s.Nodes
	}
	return c.shards.System.Nodes
}
