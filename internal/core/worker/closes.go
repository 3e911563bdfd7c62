package worker

import (
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// closeTimeout is how long a leader may take to close a revision. It answers within
// timing.Commit.
const closeTimeout = timing.Commit * 3 / 2

// closeRequests ask leaders on other nodes to close the revisions for which watches
// and reads here wait.
type closeRequests struct {
	replicas *Replicas
	rpc      *shardrpc.Client
	// calls has the last request for each shard.
	calls map[kv.ShardID]*shardrpc.Call
}

// send sends the necessary requests.
func (c *closeRequests) send(now wire.Instant) {
	for _, r := range c.replicas.schedule.active {
		if rev := r.Closing().Wanted(); rev != 0 && !r.Leading() {
			c.ask(now, r.Shard(), rev)
		}
	}
}

func (c *closeRequests) ask(now wire.Instant, shard kv.ShardID, rev kv.Revision) {
	call := c.calls[shard]
	if call == nil {
		call = &shardrpc.Call{Shard: shard, Policy: shardrpc.Policy{Lifetime: closeTimeout}}
		call.Done = func(now wire.Instant, resp *wire.Response) { c.receive(now, call, resp) }
		c.calls[shard] = call
	}
	if !call.Pending() {
		call.Request = wire.Request{Close: &wire.Close{Revision: rev}}
		c.rpc.Do(now, call)
	}
}

func (c *closeRequests) receive(now wire.Instant, call *shardrpc.Call, resp *wire.Response) {
	switch {
	case resp.Closed != nil:
		if r, ok := c.replicas.touch(call.Shard); ok {
			r.Closing().TakeClosed(resp.Closed)
		}
	case c.rpc.Shard(call.Shard) == nil: // it was merged into another one
	case resp.Code != wire.CodeTimeout: // the next pass repeats timed-out ones
		c.rpc.Retry(now, call)
	}
}
