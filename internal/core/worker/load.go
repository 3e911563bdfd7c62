package worker

import (
	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

// Load has the numbers of a worker for metrics.
type Load struct {
	// Calls counts the clients' unanswered requests.
	Calls int
	// Coordinated counts the transactions over several shards since the start,
	// CoordinatedAgain their retries, and Batched those that shared a try with others.
	Coordinated, CoordinatedAgain, Batched int64
	Oracle                                 control.OracleLoad
	Leases                                 control.LeaseLoad
	Replicas                               ReplicaCounts
	// Keys is over the default tenant's replicas here, Written over all.
	Keys    int64
	Written mvcc.Written
	// Shards are the default tenant's replicas here, in the order of their shards. Of more than
	// ShardsListedMax, those that sleep are left out.
	Shards  []ShardLoad
	Tenants []TenantLoad
}

// TenantLoad has the numbers of a tenant's replica. Only its leader counts Leases.
type TenantLoad struct {
	kv.TenantState
	Leases control.LeaseLoad
}

// ShardsListedMax keeps the metrics of a node below 30,000 lines while most shards are idle.
const ShardsListedMax = 1024

// ReplicaCounts has the numbers of a worker's replicas that are ticked, that wait for an
// election slot, and that are idle and awake or asleep.
type ReplicaCounts struct{ Active, Waiting, Idle, Asleep int }

// ShardLoad has the status and the numbers of a replica.
type ShardLoad struct {
	kv.ShardStatus
	replica.Load
}

// Load returns numbers for metrics. It is cheap.
func (w *Worker) Load() Load {
	l := Load{
		Calls: w.calls.live, Coordinated: w.calls.coordinated,
		CoordinatedAgain: w.calls.coordinatedAgain, Batched: w.calls.sequencer.shared,
		Written: w.replicas.cache.Written(),
	}
	rs, all := &w.replicas, len(w.rpc.Map().Shards) <= ShardsListedMax
	l.Replicas = ReplicaCounts{
		Active: len(rs.ticked), Waiting: len(rs.elections.waiting), Idle: len(rs.idle.list),
		Asleep: len(rs.idle.sent.byShard) + len(rs.idle.heard.byShard),
	}
	for _, shard := range rs.order {
		r := rs.byShard[shard]
		if shard.IsTenant() {
			t := TenantLoad{TenantState: r.TenantState()}
			t.Shard = rs.status(r)
			if plane := w.tenants.planes[r]; plane != nil {
				_, t.Leases = plane.Load()
			}
			l.Tenants = append(l.Tenants, t)
			continue
		}
		l.Keys += r.LiveKeys()
		if all || !rs.idle.sleeps(r) {
			l.Shards = append(l.Shards, ShardLoad{ShardStatus: rs.status(r), Load: r.Load()})
		}
	}
	l.Oracle, l.Leases = w.control.Load()
	return l
}

// LeaseLoad returns the numbers about the leases of a replica's tenant.
func (w *Worker) LeaseLoad(r *replica.Replica) control.LeaseLoad {
	_, leases := w.controlOf(r).Load()
	return leases
}
