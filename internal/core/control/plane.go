package control

import (
	"log/slog"
	"time"

	"github.com/miruvor/miruvor/internal/core/oracle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Config has a plane's settings, and its access to the worker that drives it.
type Config struct {
	// Tenant is the one that the plane serves. That is also the ID of its system shard.
	Tenant         kv.ShardID
	RequestTimeout time.Duration
	Timers         *timing.Timers
	// Window is how many revisions the log reserves ahead of the last assigned one.
	Window         oracle.Window
	AutoCompaction AutoCompaction
	// ReadPast, unless nil, dates revisions by the records of the tenant's system shard. It returns
	// nil while the node does not know the time.
	ReadPast func(record func(kv.RecordName) kv.Record) Past
	Log      *slog.Logger
	// Map returns the current shard map, as the tenant sees it.
	Map func() *placement.Map
	// Replica returns the worker's replica of a shard, nil if it has none.
	Replica func(kv.ShardID) *replica.Replica
	// Wake makes the system shard's replica active, so that Run follows. It returns false if the
	// plane is no longer in use.
	Wake func() bool
	// Allocated returns the highest revision that this worker knows to be assigned.
	Allocated func() kv.Revision
	// ActiveShardsMax is how many shards may be made active at once, at least 1.
	ActiveShardsMax int
	// IsBusy reports whether so many shards are active that further ones should wait.
	IsBusy func() bool
	// RefusedAt, unless nil, returns the last time at which renewals may have been refused before
	// they reached the shard, 0 for never.
	RefusedAt func(now wire.Instant) wire.Instant
	// Output collects answers and the effects of replicas.
	Output *replica.Output
	// Shards sends requests to shards, Revisions asks the oracle for revisions.
	Shards    *shardrpc.Client
	Revisions *oracle.Client
	// Txn and Lease run a transaction, or a lease operation on one shard, as if a
	// client had sent it.
	Txn func(now wire.Instant, req *kv.TxnRequest, deadline wire.Instant,
		then func(wire.Instant, *kv.TxnResponse, error))
	Lease func(now wire.Instant, shard kv.ShardID, req *wire.Lease, deadline wire.Instant,
		then func(wire.Instant, *wire.LeaseResponse, error))
}

// Plane is the cluster's control plane. It is active while the system shard's replica
// here leads. It assigns revisions itself, and has a part for leases and one for
// compactions. See the package documentation.
type Plane struct {
	cfg Config
	// term is the system shard's term while leading; the fields below belong to it.
	term    uint64
	leading bool
	// shared is true if the oracle serves all shards; otherwise a single data shard
	// assigns its own revisions.
	shared bool
	oracle oracle.Oracle
	// mark is the last committed reservation in this term: the oracle may assign
	// revisions up to it.
	mark kv.Revision
	// releasedAt is when the oracle was released in this term, 0 if it was not.
	releasedAt wire.Instant
	// offered is true if a transfer of the leadership has begun since then.
	offered bool
	// requests wait until a higher mark is committed.
	requests   []revisionRequest
	lessor     lessor
	compaction compaction
}

// New returns a plane that is not active yet.
func New(cfg Config) *Plane {
	p := &Plane{cfg: cfg, oracle: oracle.Oracle{Window: cfg.Window}}
	p.lessor.plane, p.compaction.plane = p, p
	return p
}

// Run continues all work that waits for the system shard. The worker calls it after
// every input and after the shard has applied entries.
func (p *Plane) Run(now wire.Instant) {
	p.runOracle(now)
	p.offerReleased(now)
	p.compaction.run(now)
	p.lessor.run(now)
}

// Work continues work that takes long, a part of it in each pass of the worker.
func (p *Plane) Work(now wire.Instant) {
	if p.HasWork() {
		p.cfg.Wake()
		p.lessor.load(now, p.system())
	}
}

// HasWork reports whether Work has something to do.
func (p *Plane) HasWork() bool {
	if !p.lessor.isLoading() {
		return false
	}
	sys := p.system()
	return sys != nil && sys.Leading() && sys.Term() == p.lessor.term
}

// Tick checks timeouts and expired leases.
func (p *Plane) Tick(now wire.Instant) {
	p.moveOracle(now)
	p.compaction.tick(now)
	p.lessor.tick(now)
	if len(p.compaction.jobs) > 0 || p.lessor.isBusy() {
		p.cfg.Wake()
	}
}

// Serve answers a request to a replica here, if it is for the control plane. It reports
// whether it was.
func (p *Plane) Serve(
	now wire.Instant, from replica.Origin, r *replica.Replica, req *wire.Request,
) bool {
	switch {
	case req.Oracle != nil:
		p.source().serve(now, from, r, req.Oracle)
	case req.Compact != nil && req.Shard == p.cfg.Tenant:
		p.compaction.serve(now, from, req.Compact.Revision)
	case req.Lease != nil && req.Shard == p.cfg.Tenant && req.Lease.Op <= wire.LeaseAttach,
		req.Lease != nil && req.Shard == kv.SystemShard:
		p.lessor.serve(now, from, req.Lease)
	default:
		return false
	}
	return true
}

func (p *Plane) system() *replica.Replica { return p.cfg.Replica(p.cfg.Tenant) }

func (p *Plane) respond(to replica.Origin, resp wire.Response) {
	p.cfg.Output.Answers = append(p.cfg.Output.Answers, to.Answer(resp))
}
