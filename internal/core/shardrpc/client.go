package shardrpc

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Config holds a client's settings and its owner's callbacks.
type Config struct {
	Node kv.NodeID
	// Timers stretch the timeouts of all calls.
	Timers *timing.Timers
	// FirstID seeds the request IDs, which count up from FirstID+1.
	FirstID uint64
	// Map is the first shard map. MapChanged, if not nil, is called with each newer
	// one.
	Map        *placement.Map
	MapChanged func(now wire.Instant, m *placement.Map)
	// Leader, if not nil, returns the leader known to the shard's local replica, or 0.
	Leader func(kv.ShardID) kv.NodeID
	// Send sends req to a node, possibly this one, and takes ownership of req. It must
	// not call back into the client.
	Send func(now wire.Instant, to kv.NodeID, req *wire.Request)
}

// Client sends the requests of one owner. See the package documentation.
type Client struct {
	cfg    Config
	lastID uint64
	// shards is the current map, indexed by byID. mapCall fetches a newer one, and
	// mapTries counts its tries.
	shards   *placement.Map
	byID     map[kv.ShardID]*placement.Shard
	mapCall  Call
	mapTries int
	// announced is the newest map that another node has announced.
	announced announcement
	routes    routes
	// open has the calls that may still be answered, by the request IDs of their tries.
	open map[uint64]*Call
	// calls has the pending calls in the order in which they began, which keeps
	// simulations deterministic. Tick removes those that have ended.
	calls []*Call
	// leaderless is true if calls may be paused because their shard had no leader.
	leaderless bool
	// soonAt is when the first short pause ends, 0 if there is none.
	soonAt wire.Instant
}

// New makes a client without calls.
func New(cfg Config) *Client {
	return &Client{
		cfg: cfg, lastID: cfg.FirstID, shards: cfg.Map, open: map[uint64]*Call{},
		byID: cfg.Map.ByID(), routes: newRoutes(cfg.Map),
	}
}

// NextID returns an unused request ID.
func (c *Client) NextID() uint64 {
	c.lastID++
	return c.lastID
}

// Do sends the request of a call that is not pending.
func (c *Client) Do(now wire.Instant, call *Call) { c.DoByMap(now, call, c.shards.Version()) }

// DoByMap is like Do for a call routed by the given map version. If that version is stale
// and the shard lacks the keys, the call ends without waiting for another map.
func (c *Client) DoByMap(now wire.Instant, call *Call, version uint64) {
	call.tries, call.pause, call.hint = 0, 0, 0
	c.begin(now, call)
	call.version = version
	c.send(now, call)
}

// Retry is like Do, but sends the request after a pause, which grows with each try.
func (c *Client) Retry(now wire.Instant, call *Call) {
	c.begin(now, call)
	c.pause(now, call)
}

func (c *Client) begin(now wire.Instant, call *Call) {
	call.began, call.leaderless, call.version = now, false, c.shards.Version()
	if !call.listed {
		call.listed = true
		c.calls = append(c.calls, call)
	}
}

// Cancel drops a call. A node may still execute the request.
func (c *Client) Cancel(call *Call) {
	delete(c.open, call.id)
	for _, id := range call.unanswered {
		delete(c.open, id)
	}
	call.unanswered = nil
	call.state = idle
}

// send sends the next try of a call.
func (c *Client) send(now wire.Instant, call *Call) {
	call.id, call.lastLeader = c.NextID(), c.localLeader(call.Shard)
	c.open[call.id] = call
	call.to, call.hint = c.target(now, call), 0
	call.tries++
	if call.to == c.cfg.Node {
		call.enter(wire.StageEngine) // only that can keep this node from sending notices
	} else {
		call.enter(wire.StageNetwork)
	}
	call.state, call.dueAt = asked, 0
	if t := call.timeout(); t != 0 && !call.Policy.Once {
		call.dueAt = now + c.cfg.Timers.Of(t)
	}
	req := call.Request
	if call.probing() {
		req = *call.Policy.Probe
	}
	req.ID, req.Shard = call.id, call.Shard
	if req.PollEvents != nil || req.Oracle != nil {
		// So a node learns of no revision after a fence before it has that fence's map.
		req.MapVersion = c.shards.Version()
	}
	c.cfg.Send(now, call.to, &req)
}

func (c *Client) target(now wire.Instant, call *Call) kv.NodeID {
	switch {
	case call.hint != 0:
		return call.hint
	case call == &c.mapCall:
		return c.mapSource(now)
	case call.Policy.AnyReplica:
		return c.replicaOf(now, call.Shard)
	case call.Policy.Near && call.tries == 0 && slices.Contains(c.nodesOf(call.Shard), c.cfg.Node):
		return c.cfg.Node
	}
	return c.LeaderOf(call.Shard)
}

// pause schedules the next try after a backoff.
func (c *Client) pause(now wire.Instant, call *Call) {
	delete(c.open, call.id)
	call.pause = NextPause(call.pause)
	call.state, call.dueAt = paused, now+call.pause
	call.enter(wire.StageQuorum)
	c.noteDue(call)
}

// noteDue updates soonAt. It rounds up to a multiple of RetryMin/2, to coalesce wakeups.
func (c *Client) noteDue(call *Call) {
	const step = RetryMin / 2
	if call.state != paused || call.pause > RetryMax/2 {
		return
	}
	if at := (call.dueAt + step - 1) / step * step; c.soonAt == 0 || at < c.soonAt {
		c.soonAt = at
	}
}

// SoonAt returns when to call EndPauses for the next short backoff, or 0. Waiting for the
// regular tick instead is safe, but adds latency.
func (c *Client) SoonAt() wire.Instant { return c.soonAt }

// EndPauses calls Tick if SoonAt has passed.
func (c *Client) EndPauses(now wire.Instant) {
	if c.soonAt != 0 && now >= c.soonAt {
		c.Tick(now)
	}
}

// Resume resends requests that are paused for lack of a leader, if the local replica now
// knows one. It is cheap when there are none.
func (c *Client) Resume(now wire.Instant) {
	if !c.leaderless {
		return
	}
	c.leaderless = false
	for _, call := range c.calls {
		if call.state != paused || !call.leaderless || call.Policy.AnyReplica {
			continue
		}
		if leader := c.localLeader(call.Shard); leader != 0 && leader != call.lastLeader {
			c.send(now, call)
		} else {
			c.leaderless = true
		}
	}
}

// end ends a call with a response.
func (c *Client) end(now wire.Instant, call *Call, resp *wire.Response) {
	c.Cancel(call)
	call.Done(now, resp)
}

// retryOrEnd schedules another try, if the policy allows it. Otherwise it ends the call with resp.
func (c *Client) retryOrEnd(now wire.Instant, call *Call, resp *wire.Response) {
	if call.endsOnFailure() {
		c.end(now, call, resp)
		return
	}
	c.pause(now, call)
}

// askNext is retryOrEnd for AnyReplica requests. It tries each node that may hold the
// shard once without backoff: while a shard moves, several of them have no replica.
func (c *Client) askNext(now wire.Instant, call *Call, resp *wire.Response) {
	if call.endsOnFailure() || call.tries >= len(c.holders(call.Shard)) {
		c.retryOrEnd(now, call, resp)
		return
	}
	c.send(now, call)
}

// Receive handles a response, and reports whether it belongs to a pending call.
func (c *Client) Receive(now wire.Instant, from kv.NodeID, resp *wire.Response) bool {
	call, ok := c.open[cmp.Or(resp.NoticeOf, resp.ID)]
	if !ok {
		return false
	}
	if call.report(from, resp); resp.NoticeOf != 0 {
		return true
	}
	if resp.ID != call.id {
		c.receiveLate(now, from, call, resp)
		return true
	}
	delete(c.open, resp.ID)
	switch resp.Code {
	case wire.CodeNotLeader:
		c.redirect(now, from, call, resp)
	case wire.CodeRetry:
		if call.Policy.AnyReplica { // this one is behind, others may not be
			call.hint = c.nextNode(call.Shard, from)
			c.askNext(now, call, resp)
			break
		}
		c.retryOrEnd(now, call, resp)
	case wire.CodeWrongShard:
		c.onWrongShard(now, from, call, resp)
	default:
		c.onResult(now, from, call, resp)
	}
	return true
}

// receiveLate handles the response to an earlier try. A success is accepted, since the
// latest try may have gone to a dead node. An error says nothing about the later tries.
func (c *Client) receiveLate(now wire.Instant, from kv.NodeID, call *Call, resp *wire.Response) {
	delete(c.open, resp.ID)
	if resp.Code == wire.CodeOK {
		c.onResult(now, from, call, resp)
	}
}

// onResult ends a call, and remembers the node as the shard's leader.
func (c *Client) onResult(now wire.Instant, from kv.NodeID, call *Call, resp *wire.Response) {
	if !call.Policy.AnyReplica && !(call.Policy.Near && from == c.cfg.Node) {
		c.routes.leaders[call.Shard] = route{node: from, known: true}
	}
	if len(c.routes.former) > 0 && slices.Contains(c.nodesOf(call.Shard), from) {
		delete(c.routes.former, call.Shard)
	}
	if call.probing() && resp.ID != call.unanswered[0] { // the request or its answer is lost
		resp = &wire.Response{Code: wire.CodeTimeout}
	}
	c.end(now, call, resp)
}

// redirect handles CodeNotLeader. It retries immediately at the hinted leader, or at the
// next node if the shard has left this one. Every third try backs off, in case the hints
// form a loop.
func (c *Client) redirect(now wire.Instant, from kv.NodeID, call *Call, resp *wire.Response) {
	call.leaderless = resp.Leader == 0
	c.leaderless = c.leaderless || call.leaderless
	if call.leaderless && call.tries%3 == 0 && now >= c.mapCall.began+movedPause {
		c.RefreshMap(now) // the shard may have moved
	}
	if call.Policy.AnyReplica {
		c.avoidReplica(now, call.Shard, from)
		c.askNext(now, call, resp)
		return
	}
	if resp.Leader == 0 || resp.Leader == from {
		c.avoidLeader(call.Shard, from)
		if call.tries%3 == 0 && !slices.Contains(c.holders(call.Shard), c.cfg.Node) {
			call.hint = c.cfg.Node // the shard may not have left this node yet
		}
		moved := !slices.Contains(c.nodesOf(call.Shard), from)
		if moved && !call.endsOnFailure() && call.tries%3 != 0 {
			c.send(now, call)
			return
		}
		c.retryOrEnd(now, call, resp)
		return
	}
	c.routes.leaders[call.Shard] = route{node: resp.Leader, known: true}
	if call.endsOnFailure() || call.tries%3 == 0 {
		c.retryOrEnd(now, call, resp)
		return
	}
	call.hint = resp.Leader
	c.send(now, call)
}

// Lost tells the client that a request never left this node. It reports whether the
// request belongs to a pending call.
func (c *Client) Lost(now wire.Instant, id uint64) bool {
	call, ok := c.open[id]
	if ok && id == call.id {
		c.Avoid(now, call)
		c.retryOrEnd(now, call, &wire.Response{Code: wire.CodeRetry})
	}
	return ok
}

// Unreachable tells the client that messages to or from a node may have been lost.
func (c *Client) Unreachable(now wire.Instant, node kv.NodeID) {
	c.avoidNode(now, node)
	for _, call := range c.calls {
		switch {
		case call.state != asked || call.to != node:
		case call.Policy.Once:
			c.end(now, call, &wire.Response{Code: wire.CodeUncertain})
		default:
			c.Avoid(now, call)
			c.retryOrEnd(now, call, &wire.Response{Code: wire.CodeRetry})
		}
	}
}

// Tick expires calls and sends the retries that are due. The owner must call it regularly.
func (c *Client) Tick(now wire.Instant) {
	c.soonAt = 0
	for _, call := range c.calls {
		if call.state == asked && call.dueAt != 0 { // the timers may have become shorter
			call.dueAt = min(call.dueAt, now+c.cfg.Timers.Of(call.timeout()))
		}
		switch life := call.Policy.Lifetime; {
		case call.state == idle:
		case life != 0 && now >= call.began+c.cfg.Timers.Of(life):
			c.onTimeout(now, call)
			c.end(now, call, &wire.Response{Code: wire.CodeTimeout})
		case call.dueAt == 0 || now < call.dueAt && !c.isSuperseded(call):
			c.noteDue(call)
		case call.state == misrouted, call.state == paused && c.Shard(call.Shard) == nil:
			c.end(now, call, &wire.Response{Code: wire.CodeWrongShard})
		case call.state == asked && call.Policy.OneTry && call.Policy.Probe == nil:
			c.onTimeout(now, call)
			c.end(now, call, &wire.Response{Code: wire.CodeTimeout})
		default:
			if call.state == asked {
				call.unanswered = append(call.unanswered, call.id)
			}
			c.onTimeout(now, call)
			c.send(now, call)
		}
	}
	c.sweep()
}

// isSuperseded reports whether a call that may be repeated waits for a former leader.
func (c *Client) isSuperseded(call *Call) bool {
	if p := &call.Policy; call.state != asked || p.OneTry || p.AnyReplica ||
		call.to != call.lastLeader {
		return false
	}
	leader := c.localLeader(call.Shard)
	return leader != 0 && leader != call.to
}

// onTimeout steers the next try away from a node that did not answer.
func (c *Client) onTimeout(now wire.Instant, call *Call) {
	if call.state == asked && !(call.Policy.Queued && call.tries%2 != 0) {
		c.Avoid(now, call)
	}
}

// sweep removes ended calls from the list.
func (c *Client) sweep() {
	c.calls = slices.DeleteFunc(c.calls, func(call *Call) bool {
		call.listed = call.state != idle
		return !call.listed
	})
}

// Pending returns the number of pending calls.
func (c *Client) Pending() int {
	n := 0
	for _, call := range c.calls {
		if call.state != idle {
			n++
		}
	}
	return n
}
