package replica

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// ReadMode is how a leader makes sure that it still leads before it answers a read.
type ReadMode uint8

const (
	// ReadLease relies on the leader lease, and so on clocks that drift less than
	// timing.LessDrift allows.
	ReadLease ReadMode = iota
	// ReadQuorum asks a quorum for each batch of reads, and relies on no clock. It is the default
	// of a server (decision 70).
	ReadQuorum
)

// Timing has a replica's intervals.
type Timing struct {
	*timing.Timers
	// ElectionTicks is after how many of Raft's ticks without a leader a follower campaigns (up
	// to twice as many, at random). Only tests raise it.
	ElectionTicks int
	// RequestTimeout is how long a request may wait here.
	RequestTimeout time.Duration
	// KeepOutcomes is how long the primary shard of a transaction keeps its outcome:
	// several times the request timeout, so that none of the coordinator's messages is
	// still in transit. Outcomes that other shards have not confirmed are kept for
	// longer.
	KeepOutcomes time.Duration
	// IdleAfter is how long a leader must be without work until its shard is idle
	// (Idling), 0 for never.
	IdleAfter time.Duration
}

// Bounds limit a replica's memory and its part of the log.
type Bounds struct {
	// QueueMax bounds the waiting requests, QueueBytesMax the size of their
	// transactions and of these transactions' writes.
	QueueMax, QueueBytesMax int
	// InFlightBytesMax bounds the proposed bytes that are not applied yet. One
	// transaction may exceed it.
	InFlightBytesMax int
	// EntryBytesMax is the size at which a batch is split into entries.
	EntryBytesMax int
	// EffectBytesMax bounds the effect of one transaction in the log. A small request
	// can delete a large range, and its effect lists every key.
	EffectBytesMax int
	// KeptBytesMax bounds the values in it that the request has not sent, 0 for no bound.
	KeptBytesMax int
	// ClearedKeysMax bounds the keys in the effect of a deleted range. A range with
	// more keys is deleted in smaller parts, with other requests served in between.
	ClearedKeysMax int
	// AnswerBytesMax bounds a response, which must fit in memory and in a message to
	// another node.
	AnswerBytesMax int
	// PartKeysMax is the budget of one part of a long request, in the unit of package cost.
	// Background work derives the size of its steps from it.
	PartKeysMax int
	Slice       SliceBounds
	// LogKeepEntries is how many applied entries the log keeps for slow followers, as
	// long as it is smaller than LogKeepBytes.
	LogKeepEntries uint64
	LogKeepBytes   int64
	// EventBytesMax bounds the recent events that are kept in memory while clients poll
	// for events. With 0 all events are read from the history.
	EventBytesMax int
	// Cache bounds the newest versions that all replicas of the node cache.
	Cache  mvcc.CacheBounds
	Leases LeaseBounds
	// Counts bounds the key counts in memory. Without BlockKeys there are none, and
	// counting a range reads all of it.
	Counts rangestat.Bounds
}

// LeaseBounds limit what a data shard has of leases at a time.
type LeaseBounds struct {
	// StatesMax is how many states a replica caches.
	StatesMax int
	// KeysMax bounds the keys of a lease in one answer. A revocation deletes more than these
	// at several revisions.
	KeysMax int
}

// appendBytesMax bounds the entries in one message; one entry may be larger. Requests wait for
// such a message, on a link that snapshots may share.
const appendBytesMax = 64 << 10

// logWindowBytes is how many bytes of entries a leader sends to a follower before it
// waits for an acknowledgement.
const logWindowBytes = 8 << 20

// SliceBounds limit all requests of one time slice together. The last one may exceed them.
type SliceBounds struct {
	// BytesMax bounds the responses to reads.
	BytesMax int
	// KeysMax bounds their cost.
	KeysMax int
}

// DefaultBounds returns the limits of a real node.
func DefaultBounds() Bounds {
	return Bounds{
		QueueMax: 5000, QueueBytesMax: 64 << 20, InFlightBytesMax: logWindowBytes,
		EntryBytesMax:  1 << 20,
		EffectBytesMax: kv.ValueBytesMax + 8<<20, // the longest value, and the rest of its request
		ClearedKeysMax: 2000, AnswerBytesMax: 8 << 20,
		PartKeysMax: cost.Slice, Slice: SliceBounds{BytesMax: cost.SliceBytes, KeysMax: cost.Slice},
		LogKeepEntries: 10_000, LogKeepBytes: 32 << 20,
		EventBytesMax: 4 << 20, Counts: rangestat.DefaultBounds(),
		Leases: LeaseBounds{StatesMax: 10_000, KeysMax: 70_000},
		Cache: mvcc.CacheBounds{
			BytesMax: 16 << 20, ValueBytesMax: 2 << 20, RangeBytesMax: 16 << 20,
		},
	}
}

// CheckEffect returns kv.ErrTooLarge unless an effect of so many bytes may go into the log.
func (b *Bounds) CheckEffect(bytes int) error {
	if bytes > b.EffectBytesMax {
		return fmt.Errorf("%w: its changes take %d bytes of log, the limit is %d; "+
			"make them in parts", kv.ErrTooLarge, bytes, b.EffectBytesMax)
	}
	return nil
}

// BoundsFor returns the limits of a node that accepts requests of so many bytes. If these are long,
// a transaction may return as much as it may write.
func BoundsFor(bytes int) Bounds {
	b := DefaultBounds()
	if 2*bytes > b.AnswerBytesMax {
		b.AnswerBytesMax = b.EffectBytesMax
	}
	return b
}

// DefaultTiming returns the intervals of a node with the default settings.
func DefaultTiming() Timing {
	return Timing{
		ElectionTicks: timing.ElectionTicks, RequestTimeout: timing.RequestTimeoutDefault,
		KeepOutcomes: 10 * timing.RequestTimeoutDefault, IdleAfter: 2 * time.Second,
	}
}

// Config has the settings of a replica.
type Config struct {
	Shard       kv.ShardID
	Node        kv.NodeID
	Incarnation kv.Incarnation // of the replicas' entries: 0 on a founder
	Engine      engine.Engine
	Log         *raftlog.Group
	Timing      Timing
	Bounds      Bounds
	ReadMode    ReadMode
	Comparing   Comparing
	// Cache is the memory for cached versions that the replica shares with others of its
	// goroutine. With nil it has its own.
	Cache *mvcc.CachePool
	// Tenants estimates how many have a replica on this node. With nil there are few.
	Tenants func() int
	// Clock measures requests, unless it is nil.
	Clock *stopwatch.Clock
	// Restarted tells that an earlier process may have acknowledged a leader's
	// heartbeat, so that this one must not vote at once.
	Restarted bool
	// LeadsFirst tells that the shard was just split off, and this replica leads it in
	// its first term. All replicas begin in that term, so no other can be a candidate
	// in it.
	LeadsFirst bool
	// SelfSequenced tells that as long as the shard has all keys, its leader assigns
	// revisions itself (Revisions.AssignOwn), without the oracle.
	SelfSequenced bool
	Logger        *slog.Logger
}

// Origin is the node that sent a request, and the request's ID there.
type Origin struct {
	Node kv.NodeID
	ID   uint64
	// MapVersion is that of the request.
	MapVersion uint64
	// Timer measures the request, unless it is nil.
	Timer *stopwatch.Timer
}

// Answer returns resp as the answer to the request, and stops its timer.
func (o Origin) Answer(resp wire.Response) Answer {
	if resp.ID = o.ID; o.Timer != nil {
		resp.Spent = o.Timer.Stop()
	}
	return Answer{Node: o.Node, Response: resp}
}

// Answer is a response to a node.
type Answer struct {
	Node     kv.NodeID
	Response wire.Response
}

// Send is a message to another node.
type Send struct {
	To      kv.NodeID
	Message wire.Message
}

// Save is a record that must be on stable storage before Raft goes on. The worker
// writes all saves to the log in their order, and calls Saved after the sync.
type Save struct {
	Replica *Replica
	Record  raftlog.Record
	// Install, if not nil, is a snapshot to commit to the engine before the record.
	Install engine.Ingest
}

// Stream is a snapshot to send to another node: all pairs of View in the shard's spans.
// The sender closes View.
type Stream struct {
	To     kv.NodeID
	Header wire.SnapshotHeader
	View   engine.Snapshot
	Range  kv.Range
}

// Output collects the effects that replicas ask for. The worker first commits Batch,
// then calls Committed on the replicas that applied something. The rest may be done in
// any order, but Saves keep theirs.
type Output struct {
	Batch   engine.Batch
	Sends   []Send
	Saves   []Save
	Answers []Answer
	Streams []Stream
	Hashes  []HashJob
	Asides  []AsideJob
	// Attaches are requests to the system shard. The worker calls Attached with each
	// answer.
	Attaches []Attach
	Asks     []Ask
	// Births are the new shards after splits. The worker opens them once the engine is
	// flushed. FlushSoon asks for an early flush, which shortens that wait.
	Births    []Birth
	FlushSoon bool
	// Given are for OfferCounts of the target.
	Given []GivenCounts
	// WakeAt asks for a call of Ready at a time before the next tick, 0 for none.
	WakeAt wire.Instant
}
