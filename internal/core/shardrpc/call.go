package shardrpc

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Bounds of the backoff between tries.
const (
	RetryMin = wire.Instant(10 * time.Millisecond)
	RetryMax = wire.Instant(100 * time.Millisecond)
)

// NextPause returns the next backoff after last, which is 0 at first. It grows slowly, so
// that a request succeeds soon after its shard recovers.
func NextPause(last wire.Instant) wire.Instant { return min(max(last+last/4, RetryMin), RetryMax) }

// Policy controls routing and retries. The zero value sends the request to the leader,
// without a timeout, and resends it if that node becomes unreachable.
type Policy struct {
	// Once gives at-most-once semantics: no retry if a node may have executed the request.
	Once bool
	// AnyReplica sends the request to any replica of the shard, this node's first.
	AnyReplica bool
	// AskOthers, with AnyReplica, asks the other replicas at once if one lacks the keys: it may
	// not have applied a merge yet. A newer map then does not end the call.
	AskOthers bool
	// Near tries the local replica first, even if it is a follower. A follower serves
	// reads after asking its leader for a read index.
	Near bool
	// Queued marks a request that may wait in the leader's queue. After a timeout, the
	// same node gets a second try before the client moves on.
	Queued bool
	// Timeout is how long to wait for a response before resending. It doubles with each
	// try that gets no answer, up to TimeoutMax. Zero or Once disables it.
	Timeout, TimeoutMax timing.Timeout
	// Lifetime is the time from Do until the call ends with CodeTimeout; 0 means never.
	Lifetime timing.Timeout
	// OneTry passes every failure to Done, without another try.
	OneTry bool
	// Probe, with OneTry, distinguishes a slow response from a lost one. It is a no-op
	// that the leader answers after all earlier requests. After Timeout the client keeps
	// sending it, and ends the call with CodeTimeout only if the probe is answered first.
	Probe *wire.Request
}

// Call is one request to a shard. The owner sets the exported fields, and must not
// change them before Done is called. Afterwards the call can be used again, but not
// overwritten.
type Call struct {
	Shard kv.ShardID
	// Request is the request. The client sets its ID and Shard.
	Request wire.Request
	Policy  Policy
	// Done is called with the response. The client handles CodeNotLeader and CodeRetry
	// itself, except with Policy.OneTry. CodeUncertain can also mean that the node was
	// lost after it got a request with Policy.Once, and CodeTimeout that the Lifetime
	// is over. After CodeWrongShard, the owner has to route the request again by the
	// client's current map.
	Done func(now wire.Instant, resp *wire.Response)
	// Account is told what the call waits for, unless it is nil.
	Account *stopwatch.Account

	state callState
	// stage is what the call waits for.
	stage wire.Stage
	// listed is true while the call is in Client.calls.
	listed bool
	// leaderless is true if the last node asked knew no leader.
	leaderless bool
	// version is that of the shard map that chose the shard. lastLeader is the leader
	// known to the local replica at the last try.
	version    uint64
	lastLeader kv.NodeID
	// id is the request ID of the last try, which went to the node to.
	id uint64
	to kv.NodeID
	// unanswered are the request IDs of earlier tries that may still be answered.
	unanswered []uint64
	// hint is the node that the last answer named as the leader, 0 if none.
	hint  kv.NodeID
	tries int
	began wire.Instant
	pause wire.Instant
	// dueAt is the time of the next try, 0 if none is planned.
	dueAt wire.Instant
}

type callState uint8

const (
	idle callState = iota
	// asked: the request was sent, and a node may execute it.
	asked
	// paused: no node has the request; it is sent again at dueAt.
	paused
	// misrouted: the shard does not have the keys. Done is called once there is a newer
	// shard map, or at dueAt.
	misrouted
)

// probing reports whether the tries send Policy.Probe.
func (c *Call) probing() bool { return c.Policy.Probe != nil && len(c.unanswered) > 0 }

// timeout returns that of the current try. A try that was refused, as in an election, does not
// show that the request takes long.
func (c *Call) timeout() timing.Timeout {
	t := c.Policy.Timeout
	for n := len(c.unanswered); n > 0 && t < c.Policy.TimeoutMax; n-- {
		t = min(2*t, c.Policy.TimeoutMax)
	}
	return t
}

// endsOnFailure reports whether a try that fails is the last.
func (c *Call) endsOnFailure() bool { return c.Policy.OneTry && !c.probing() }

// Pending reports whether Done will still be called.
func (c *Call) Pending() bool { return c.state != idle }

// Wait returns what a pending call waits for, and where.
func (c *Call) Wait() stopwatch.Wait {
	return stopwatch.Wait{Node: c.to, Shard: c.Shard, Stage: c.stage}
}

// enter begins another wait.
func (c *Call) enter(stage wire.Stage) {
	c.stage = stage
	c.Account.Enter(c.Wait())
}

// report takes the stages in a response. After a notice the call goes on as it has so far. After
// an answer it waits for a leader or for the oracle, until it sends a request.
func (c *Call) report(from kv.NodeID, resp *wire.Response) {
	if c.stage = wire.StageQuorum; resp.NoticeOf != 0 {
		c.stage = resp.Spent.Longest()
	}
	c.Account.Report(&resp.Spent, stopwatch.Wait{Node: from, Shard: c.Shard, Stage: c.stage})
}

// Uncertain reports whether an at-most-once request is in flight, so that its outcome is
// unknown.
func (c *Call) Uncertain() bool { return c.state == asked && c.Policy.Once }

// Leaderless reports whether the last node that answered knew no leader. It is false once
// the request has gone to a leader known to the local replica.
func (c *Call) Leaderless() bool {
	return c.state != idle && c.leaderless && (c.state != asked || c.lastLeader == 0)
}
