package worker

import (
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/wire"
)

const (
	// bestEffortLifetime is how long a best-effort request is repeated.
	bestEffortLifetime = readTimeout
	// bestEffortMax bounds the pending best-effort requests; more are dropped.
	bestEffortMax = 100_000
)

// sendBestEffort sends a request that may get lost: a replica repeats its requests to
// other shards, and a shard whose locks were not released asks the primary shard.
func (cs *calls) sendBestEffort(now wire.Instant, ask *replica.Ask) {
	cs.askBestEffort(now, ask, func(_ wire.Instant, resp *wire.Response) {
		cs.replicas.receiveAnswer(ask, resp)
	})
}

// askBestEffort is sendBestEffort for a caller that takes the answer, if one comes.
func (cs *calls) askBestEffort(
	now wire.Instant, ask *replica.Ask, answered func(wire.Instant, *wire.Response),
) {
	if cs.bestEffort >= bestEffortMax || cs.answerForMerged(ask) {
		return
	}
	cs.bestEffort++
	cs.rpc.Do(now, &shardrpc.Call{
		Shard: cs.shards().Successor(ask.Shard), Request: ask.Request,
		Policy: shardrpc.Policy{Lifetime: bestEffortLifetime},
		Done: func(now wire.Instant, resp *wire.Response) {
			cs.bestEffort--
			answered(now, resp)
		},
	})
}

// answerForMerged answers a replica's request to a merged shard, and reports whether it
// did. Before a shard gives its keys, it has applied the outcomes of all its
// transactions.
func (cs *calls) answerForMerged(ask *replica.Ask) bool {
	if ask.Request.Resolve == nil || cs.shards().MergedShard(ask.Shard) == nil {
		return false
	}
	cs.replicas.receiveAnswer(ask, &wire.Response{Outcome: &wire.Outcome{}})
	return true
}
