package worker

import (
	"log/slog"

	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/core/oracle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Slot is the position of a worker among the node's workers: Index of Count.
type Slot struct {
	Index, Count int
}

// Of returns the index of the worker that serves a shard.
func (p Slot) Of(shard kv.ShardID) int { return int(shard) % p.Count }

// has reports whether this worker serves a shard.
func (p Slot) has(shard kv.ShardID) bool { return p.Of(shard) == p.Index }

// Owner returns the index of the worker that assigned a request ID.
func Owner(id uint64) int { return int(id >> 56) }

// Config has the settings and dependencies of a worker.
type Config struct {
	Slot Slot
	Node kv.NodeID
	// Incarnation distinguishes the node's replicas from those of an earlier data
	// directory; 0 for the first directory.
	Incarnation kv.Incarnation
	Engine      engine.Engine
	// Claims and Witness are the same for all workers of a node. Witness may be nil.
	Claims  *Claims
	Witness *Witness
	// Clock measures requests, unless it is nil. The caller tells it of passes and events.
	Clock *stopwatch.Clock
	// Commit commits a batch of applied entries to the engine; nil is Batch.Commit.
	Commit func(engine.Batch) error
	Log    *raftlog.Log
	// UsersUnknownAt, unless nil, returns the last time at which the node could not check callers
	// for want of the system shard, 0 for never. Tenants' leases outlast that.
	UsersUnknownAt func(now wire.Instant) wire.Instant
	// Map is the node's shard map at the start; UpdateMap replaces it.
	Map       *placement.Map
	Timing    replica.Timing
	Bounds    replica.Bounds
	ReadMode  replica.ReadMode
	Comparing replica.Comparing
	// AutoCompaction configures when the cluster compacts itself.
	AutoCompaction control.AutoCompaction
	// ReadPast is control.Config.ReadPast.
	ReadPast func(record func(kv.RecordName) kv.Record) control.Past
	// OracleWindow is how many revisions the oracle reserves ahead.
	OracleWindow oracle.Window
	Thresholds
	// Restarted means that the node may have voted before.
	Restarted bool
	Logger    *slog.Logger
}

// Thresholds are the sizes at which a worker saves work. The simulator lowers them; 0 is the
// usual one.
type Thresholds struct {
	// RoundWrites is the size of a round of writes that makes the next one wait: see rounds.
	RoundWrites int
	// BundleShards is how many idle shards it takes for a bundle: see sentBundles.
	BundleShards int
	// TickedMax is how many replicas are ticked before elections are rate-limited.
	TickedMax int
}

// Timeouts and pauses of requests to shards.
const (
	retryMin = shardrpc.RetryMin
	retryMax = shardrpc.RetryMax
	// readTimeout is how long a read waits for an answer before it is sent again. For
	// a read of keys, it doubles with each unanswered try, up to readTimeoutMax.
	readTimeout    = timing.Commit
	readTimeoutMax = 8 * readTimeout
	// oracleTimeout is the same for requests to the oracle.
	oracleTimeout = timing.RoundTrip
)

// Request is a client request: exactly one of Txn, Range, Compact, Lease, Alarm, Record
// and Map is set. The caller has validated it.
type Request struct {
	// ID is chosen by the caller, and is in the Reply. It is not 0.
	ID uint64
	// Tenant is the one that the request is about, in place of the cluster. Map has none.
	Tenant kv.ShardID
	// Routed is the version of the map that has chosen Tenant for a client: see kv.WithRoute.
	Routed uint64
	Txn    *kv.TxnRequest
	Range  *kv.RangeRequest
	// Versions asks the shard of its first key for a page.
	Versions *wire.ListVersions
	// Compact raises the compaction floor of the cluster.
	Compact *wire.Compact
	// BumpTo skips revisions up to this one. The reply is that of an empty transaction.
	BumpTo kv.Revision
	// Lease is a request about a lease; LeaseKeys asks for its keys too. LeaseShard is the shard
	// to ask: for a client, the system shard.
	Lease      *wire.Lease
	LeaseKeys  bool
	LeaseShard kv.ShardID
	// Follow reads or sets the cluster's mode, or replays another cluster.
	Follow *wire.Follow
	// Fence goes to FenceShard.
	Fence      *wire.Fence
	FenceShard kv.ShardID
	// Alarm lists the alarms of the cluster, or changes one.
	Alarm *wire.Alarm
	// Record reads or replaces a record of the cluster.
	Record *wire.RecordRequest
	// Map replaces the cluster's map.
	Map *wire.MapRequest
	// Deadline is when the client times out, or the node does so for it.
	Deadline wire.Instant
	// CountDeadline replaces Deadline, if it is later, while the keys of a large range
	// to delete are counted. See Cancel.
	CountDeadline wire.Instant
	// Clears repeats a Txn that was too large, without listing the keys that it deletes. It needs
	// txn.CanClear. A tenant's quota is not checked again.
	Clears bool
	// DirectBytes, unless 0, is the length from which on the values of a Txn over several shards go
	// directly to their shards.
	DirectBytes int
	// LongValues means that the answer to a range is probably long, even for a single key.
	LongValues bool
	// account measures the request, or the one for which the worker makes it.
	account *stopwatch.Account
}

// Reply answers a Request.
type Reply struct {
	ID        uint64
	Txn       *kv.TxnResponse
	Range     *kv.RangeResponse
	Versions  *wire.VersionPage
	Compacted *wire.Compacted
	Lease     *wire.LeaseResponse
	Alarms    *wire.Alarms
	Followed  *wire.Followed
	Record    *kv.Record
	Map       *placement.Map
	Err       error
	Timing    stopwatch.Timing
}

// Effects are the actions for the caller after a pass, in any order, except that Saves
// keep theirs. The struct, Sends and Replies belong to the worker, and last until the next pass.
type Effects struct {
	Sends   []replica.Send
	Saves   []replica.Save
	Streams []replica.Stream
	Replies []Reply
	// Hashes and Asides read much, so the caller runs them. It passes the results to Comparisons.
	Hashes []replica.HashJob
	Asides []replica.AsideJob
	// Births are the new shards of splits and tenants. The caller flushes the engine, and then
	// calls Adopt on the worker that serves each shard.
	Births []replica.Birth
	// Given are counts for shards of other workers. The caller passes each to OfferCounts there.
	Given []replica.GivenCounts
	// FlushSoon asks for a background engine flush, for a split, a merge or a deleted replica.
	FlushSoon bool
	// WriteLog asks for an append to the log even if there are no Saves: a removal waits for it.
	WriteLog bool
	// WakeAt is when to call Process again if no input comes before, 0 for never. A pause ends
	// then that is shorter than a tick.
	WakeAt wire.Instant
	// Allocated is a revision that the oracle has assigned, for the node's other
	// workers; 0 for none.
	Allocated kv.Revision
	// Map is a newer shard map, which the node may not know yet; nil for none.
	Map *placement.Map
	// System is the state of the system shard if it has changed, else nil. Only the
	// worker that serves the system shard sets it.
	System *SystemState
	// TenantModes are those that have changed, in order.
	TenantModes []TenantMode
}

func (e *Effects) send(to kv.NodeID, m wire.Message) {
	e.Sends = append(e.Sends, replica.Send{To: to, Message: m})
}
