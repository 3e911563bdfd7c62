package shardrpc

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// The shortest and the longest pause between two tries.
const (
	RetryMin = wire.Instant(10 * time.Millisecond)
	RetryMax = wire.Instant(100 * time.Millisecond)
)

// NextPause returns the pause that follows one, or 0. Pauses grow slowly, so that a request is not
// much later than what it waits for.
func NextPause(last wire.Instant) wire.Instant { return min(max(last+last/4, RetryMin), RetryMax) }

// Policy says how a request is repeated. With the zero value it goes to the leader, and
// is only sent again if the node is lost.
type Policy struct {
	// Once forbids to send the request again if a node may have carried it out.
	Once bool
	// AnyReplica sends the request to any replica of the shard, this node's first.
	AnyReplica bool
	// AskOthers, with AnyReplica, asks the other replicas at once if one lacks the keys: it may
	// not have applied a merge yet. A newer map then does not end the call.
	AskOthers bool
	// Near sends the request to this node's replica first, even if it does not lead. It
	// answers reads after asking its leader.
	Near bool
	// Queued says that the request may have to wait in a queue. So a leader that does
	// not answer is asked a second time before another node is.
	Queued bool
	// Timeout is the time after which an unanswered request is sent again; 0 means
	// never, and so does Once. It doubles with each try, up to TimeoutMax.
	Timeout, TimeoutMax wire.Instant
	// Lifetime is the time from Do until the call ends with CodeTimeout; 0 means never.
	Lifetime wire.Instant
	// OneTry passes every failure to Done, without another try.
	OneTry bool
	// Probe, with OneTry, is a request without effect that the leader answers after all earlier
	// ones. After the Timeout it is sent until it is answered, and only then the call ends with
	// CodeTimeout. So the call gets an answer that is just slow.
	Probe *wire.Request
}

// timeout returns the timeout of a try, counted from 1.
func (p *Policy) timeout(try int) wire.Instant {
	t := p.Timeout
	for ; try > 1 && t < p.TimeoutMax; try-- {
		t = min(2*t, p.TimeoutMax)
	}
	return t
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

	state callState
	// listed says that the call is in the client's list.
	listed bool
	// leaderless says that the last node asked knew no leader.
	leaderless bool
	// version is the version of the shard map that chose the shard. knew is the leader
	// that this node's replica knew at the last try.
	version uint64
	knew    kv.NodeID
	// id is the request ID of the last try, which went to the node to.
	id uint64
	to kv.NodeID
	// unanswered are the request IDs of earlier tries that may still be answered.
	unanswered []uint64
	// hint is the node that the last answer named as the leader, 0 if none.
	hint  kv.NodeID
	tries int
	callTimes
}

// callTimes are the times of a call.
type callTimes struct {
	began wire.Instant
	pause wire.Instant
	// dueAt is the time of the next try, 0 if none is planned.
	dueAt wire.Instant
}

type callState uint8

const (
	idle callState = iota
	// asked: the request was sent, and a node may carry it out.
	asked
	// paused: no node has the request; it is sent again at dueAt.
	paused
	// misrouted: the shard does not have the keys. Done is called once there is a newer
	// shard map, or at dueAt.
	misrouted
)

// probing reports whether the tries send Policy.Probe.
func (c *Call) probing() bool { return c.Policy.Probe != nil && len(c.unanswered) > 0 }

// endsOnFailure reports whether a try that fails is the last.
func (c *Call) endsOnFailure() bool { return c.Policy.OneTry && !c.probing() }

// Pending reports whether Done will still be called.
func (c *Call) Pending() bool { return c.state != idle }

// Uncertain reports whether a node may carry out the request, which must not be sent
// again.
func (c *Call) Uncertain() bool { return c.state == asked && c.Policy.Once }

// Leaderless reports whether the last node that answered knew no leader of the shard, unless the
// call now waits for one that this node knows.
func (c *Call) Leaderless() bool {
	return c.state != idle && c.leaderless && (c.state != asked || c.knew == 0)
}
