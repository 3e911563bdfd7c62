package placement

import (
	"cmp"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// BusyLoad is the usual load (kv.Traffic.Load) from which on a shard is busy. Its leader
// then needs more than half a processor.
const BusyLoad = 10_000

// loads has the load of the shards, averaged so that a short burst moves nothing.
type loads struct {
	busy float64
	// capacity is the cost at which a node's leaders are saturated, 0 if none has been. If it is
	// known, it replaces busy, and the loads are costs.
	capacity int64
	// since and at are the times of the first look and the last.
	since, at wire.Instant
	// shards has only those that have had requests.
	shards map[kv.ShardID]*shardLoad
	// splitOff has the shards that this planner has split off because of their load.
	splitOff map[kv.ShardID]bool
}

// shardLoad is the average load of a shard, since it got its range.
type shardLoad struct {
	epoch       uint64
	writes, all float64
	// latestWrites are the writes in the last reports.
	latestWrites float64
	// usedAt is when it last had too much load for a merge.
	usedAt wire.Instant
	// wholeAt is when transactions over several shards last cost it less than a split gains.
	// Before splitAfter it is not split by load.
	wholeAt, splitAfter wire.Instant
}

const (
	// loadMemory is the time constant of the average.
	loadMemory = time.Minute
	// mergePause is how long the parts of a busy shard must have had little load before they
	// are merged.
	mergePause = wire.Instant(10 * time.Minute)
	// negligible is the part of a busy shard's load that is no reason to move anything.
	negligible = 0.05
)

// learn updates the capacity. It rises with what any node carries, and falls only by half or more.
func (l *loads) learn(m *Map, z *saturation) {
	l.capacity = cmp.Or(l.capacity, m.System.Capacity)
	if seen := z.capacity(m); seen > 0 && (l.capacity == 0 || seen < l.capacity/2) {
		l.capacity = seen
	}
	for _, cost := range z.led {
		if l.capacity > 0 {
			l.capacity = max(l.capacity, cost)
		}
	}
}

// look adds the load in the reports to the averages.
func (l *loads) look(now wire.Instant, m *Map, r *Reports, busy int64, z *saturation) {
	part := 0.0
	if l.shards != nil {
		part = min(1, float64(now-l.at)/float64(loadMemory))
	} else {
		l.since = now
	}
	l.busy, l.at = float64(cmp.Or(l.capacity, busy, BusyLoad)), now
	shards := map[kv.ShardID]*shardLoad{}
	for s := range m.DataShards {
		known, traffic := l.shards[s.ID], r.traffic[s.ID]
		writes, all := traffic.Writes, traffic.Load()
		if l.capacity > 0 {
			writes, all = writes+traffic.WrittenBytes/kv.BytesPerWrite, z.cost(s.ID, r)
		}
		if known == nil && all == 0 {
			continue
		}
		if known == nil {
			known = &shardLoad{epoch: s.Epoch, usedAt: now - mergePause, wholeAt: now}
		}
		if known.epoch != s.Epoch {
			known.epoch, known.writes, known.all = s.Epoch, 0, 0
		}
		known.latestWrites = float64(writes)
		known.writes += part * (float64(writes) - known.writes)
		known.all += part * (float64(all) - known.all)
		if float64(all) >= l.busy/(2*mergePart) {
			known.usedAt = now
		}
		if float64(traffic.CutWork) < negligible*l.busy || !splitLoses(traffic) {
			known.wholeAt = now
		}
		shards[s.ID] = known
	}
	l.shards = shards
}

// writes and all return a part of a shard's load, as a multiple of a busy one's.
func (l *loads) writes(s *Shard) float64 { return l.relative(l.of(s).writes) }
func (l *loads) all(s *Shard) float64    { return l.relative(l.of(s).all) }

// latestWrites is writes by the last reports alone.
func (l *loads) latestWrites(s *Shard) float64 { return l.relative(l.of(s).latestWrites) }

func (l *loads) of(s *Shard) shardLoad {
	if known := l.shards[s.ID]; known != nil && known.epoch == s.Epoch {
		return *known
	}
	return shardLoad{}
}

// relative has no step at which a small change of the load would count for much.
func (l *loads) relative(load float64) float64 {
	if load == 0 {
		return 0
	}
	return max(0, load/l.busy-negligible)
}

// areQuiet reports whether a shard and the one before it have little enough load to be
// merged. In a cluster that has been saturated, an earlier planner may have just split them.
func (l *loads) areQuiet(before, s *Shard) bool {
	if l.capacity > 0 && l.at-l.since < mergePause {
		return false
	}
	pause := wire.Instant(1)
	if l.splitOff[s.ID] || l.capacity > 0 {
		pause = mergePause
	}
	return !slices.ContainsFunc([]kv.ShardID{before.ID, s.ID}, func(id kv.ShardID) bool {
		return l.shards[id] != nil && l.at-l.shards[id].usedAt < pause
	})
}

// isCut reports whether transactions over several shards have long been too much of a shard's work.
func (l *loads) isCut(s *Shard) bool {
	return l.shards[s.ID] != nil && l.at-l.shards[s.ID].wholeAt >= wire.Instant(loadMemory)
}

// noteSplit records that a shard is to be split off because of its load.
func (l *loads) noteSplit(child kv.ShardID) {
	if l.splitOff == nil {
		l.splitOff = map[kv.ShardID]bool{}
	}
	l.splitOff[child] = true
}
