package control

import (
	"github.com/miruvor/miruvor/internal/core/lease"
	"github.com/miruvor/miruvor/internal/kv"
)

// OracleLoad describes the oracle, where this node leads its shard
// (placement.Map.Oracle).
type OracleLoad struct {
	// Here is true if this worker has a replica of that shard.
	Here    bool
	Serving bool
	// Last is the last assigned revision, Mark the last one that can be assigned
	// without another log entry; both are 0 while the oracle does not serve. If a
	// single data shard assigns revisions itself, Mark is Last.
	Last, Mark kv.Revision
	// Waiting counts the requests that wait for a higher mark.
	Waiting int
}

// LeaseLoad describes the leases, where this node leads the system shard.
type LeaseLoad struct {
	lease.Stats
	// Waiting counts the requests that wait for the log.
	Waiting int
	// Loading is true if a new leader has not read all leases yet. Their time does not run.
	Loading bool
}

// Load returns numbers for metrics. It is cheap.
func (p *Plane) Load() (OracleLoad, LeaseLoad) {
	leases := LeaseLoad{Stats: p.lessor.Stats(), Waiting: len(p.lessor.waiting)}
	if p.lessor.term == 0 {
		leases.Held, leases.Revoking = 0, 0
	} else {
		leases.Loading = p.lessor.isLoading()
	}
	return p.source().load(), leases
}
