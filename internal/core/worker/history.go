package worker

import (
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A node that returns to a reverted majority has another history, in which the IDs of shards and
// replicas and the versions of maps mean other things. Its replica of the system shard finds out.

// mapHoldTime is enough for that.
const mapHoldTime = 15 * timing.Commit

// isUnconfirmed reports whether the system shard's replica is here, was restarted within a time,
// and has not caught up.
func (w *Worker) isUnconfirmed(now wire.Instant, within timing.Timeout) bool {
	if !w.cfg.Restarted || now >= w.openedAt+w.cfg.Timing.Of(within) {
		return false
	}
	sys := w.Replica(kv.SystemShard)
	return sys != nil && sys.Members().Joining()
}

// holdsMap reports whether other nodes must not get the map. They would never replace it with their
// own, whose version is lower.
func (w *Worker) holdsMap(now wire.Instant) bool { return w.isUnconfirmed(now, mapHoldTime) }

// DoubtsHistory is for the worker of the system shard. While it is true, the node should drop all
// that MayMixHistories, and the snapshots of other shards. It is at first, until the leader's
// messages have had time to arrive.
func (w *Worker) DoubtsHistory(now wire.Instant) bool {
	sys := w.Replica(kv.SystemShard)
	return sys != nil && sys.DoubtsHistory(now) || w.isUnconfirmed(now, timing.RoundTrip)
}

// MayMixHistories reports whether a message may change a replica of another than the system shard.
func MayMixHistories(m *wire.Message) bool {
	return m.Raft != nil && m.Raft.Shard != kv.SystemShard ||
		m.Request != nil && m.Request.Compare != nil
}
