package watch

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Owner marks the ids of a hub's requests in their top 8 bits, where others
// have the number of a worker.
const Owner = 255

// Owns reports whether a request or response with this id is a hub's.
func Owns(id uint64) bool { return id>>56 == Owner }

// Config has the settings of a hub.
type Config struct {
	Node kv.NodeID
	// Map is the node's shard map at the start; UpdateMap replaces it.
	Map    *placement.Map
	Limits kv.Limits
	Bounds Bounds
	Timers *timing.Timers
	// Reserve, unless nil, is asked for the memory of each response with events. After false the
	// stream gets nothing until Granted.
	Reserve func(on StreamID, bytes int) bool
	// Began is when this process started, by its own clock. Request IDs contain it, so
	// that answers to an earlier process are ignored.
	Began wire.Instant
}

// Bounds limit a hub's memory.
type Bounds struct {
	// WatchesMax bounds the watches of the node, StreamWatchesMax those of a
	// stream, StreamsMax the streams.
	WatchesMax, StreamWatchesMax, StreamsMax int
	// QueueBytesMax bounds the bytes of a stream that are delivered and not consumed
	// yet, AllBytesMax the sum over all streams. One response may exceed it.
	QueueBytesMax, AllBytesMax int
	// BatchBytesMax bounds the response of a replica, and how far a reader reads ahead in a shard.
	BatchBytesMax int
	// PendingBytesMax is how much a reader holds before it omits the previous values in the rest of
	// a long revision. Receivers read those themselves, a few at a time.
	PendingBytesMax int
	// RevisionBytesMax, unless 0, bounds what a reader holds of a revision: see reader.relieve.
	RevisionBytesMax int
	// RecentBytesMax bounds the recent events that a group keeps for watches that join
	// it a little behind.
	RecentBytesMax int
	// CatchUpsMax bounds the running catch-ups of each tier of lag, apart from stalled ones.
	CatchUpsMax int
	// PassWatchesMax bounds the watches that are handled in one step, while other events wait:
	// those of a catch-up, those that resume together, and those that Process removes.
	PassWatchesMax int
}

// DefaultBounds returns the limits of a real node.
func DefaultBounds() Bounds {
	return Bounds{
		WatchesMax: 1_000_000, StreamWatchesMax: 500_000, StreamsMax: 50_000,
		QueueBytesMax: 1 << 20, AllBytesMax: 512 << 20,
		BatchBytesMax: 256 << 10, PendingBytesMax: 32 << 20, RecentBytesMax: 256 << 10,
		CatchUpsMax: 16, PassWatchesMax: 512,
	}
}

// ReportBytes returns how many bytes a receiver may consume before it calls Consumed.
func (b *Bounds) ReportBytes() int { return b.QueueBytesMax / 4 }

// Timeouts of a hub.
const (
	// pollTimeout is the timeout of a request for events; replicas answer within a
	// second, with or without events.
	pollTimeout = timing.Commit * 5 / 2
	// oracleTimeout is the time after which another node is asked for the oracle's
	// revision.
	oracleTimeout = timing.RoundTrip
	// oracleSilence is the time after which serializable watches do without that revision.
	oracleSilence = time.Second
	// checkEvery is how often groups have to reach the current revision, although no
	// client asks for progress: a replica may be partitioned from its leader without
	// knowing it.
	checkEvery = wire.Instant(2 * time.Second)
)

// batchBytes is the size at which a reader ends a batch of events, so that a stream's
// queue fills in small steps.
const batchBytes = 128 << 10

// groupNarrowMax is the largest number of watches for which a group reads only the
// range between their first and last key.
const groupNarrowMax = 8

// replayMax is the largest number of recent events that are searched for a new watch. Thousands
// may begin at once.
const replayMax = 128

// progressMax is the maximum number of unanswered progress requests of a stream.
const progressMax = 1000
