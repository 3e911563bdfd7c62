package node

import (
	"bytes"
	"cmp"
	"log/slog"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// shardSizes has the sizes of this node's shards on disk, and their requests a second.
// They are measured in the background, since that may take a while.
type shardSizes struct {
	// at is when the next measurement is due. Only run uses it.
	at time.Time

	mu    sync.Mutex
	known map[kv.ShardID]shardSize
}

// shardSize is the size of a shard with a range of keys. middle is the key that halves
// it, nil if the shard is small.
type shardSize struct {
	keys    kv.Range
	bytes   int64
	middle  []byte
	traffic kv.Traffic
}

const (
	// sizesPause is the least time between two measurements, which take one part in sizesPart
	// of the time. sizesPauseMax keeps one stall from making the sizes old for long.
	sizesPause    = 10 * time.Second
	sizesPauseMax = time.Minute
	sizesPart     = 200
)

// run measures until the node stops.
func (z *shardSizes) run(r *resources) {
	for sched.AwaitBeat(r.stopping, maintainPause) {
		if threads := r.threads.get(); len(threads) > 0 && !time.Now().Before(z.at) {
			r.calls.measure(time.Now(), r.cfg.Timers.Distance())
			z.measure(threads, r.engine, &r.cfg, r.log)
		}
	}
}

// measure measures the shards of all threads. For shards that should be split it also finds the
// middle key.
func (z *shardSizes) measure(
	threads []*thread, e engine.Engine, cfg *Config, log *slog.Logger,
) {
	began := time.Now()
	known := map[kv.ShardID]shardSize{}
	for _, t := range threads {
		var shards []kv.ShardStatus
		var traffic map[kv.ShardID]kv.Traffic
		t.call(t.node.stopping, func(now wire.Instant, w *worker.Worker) {
			shards = w.Replicas().Status()
			traffic = w.Replicas().MeasureTraffic(now, cfg.AutoSplitLoad)
		})
		for i := range shards {
			s := &shards[i]
			if s.ID == kv.SystemShard || s.Applied == 0 || t.node.stopping.Err() != nil {
				continue
			}
			size, err := measureShard(e, s, cfg.AutoSplitBytes)
			if err != nil {
				log.Debug("a shard could not be measured", "shard", s.ID, "error", err)
				continue
			}
			size.traffic = traffic[s.ID]
			known[s.ID] = size
		}
	}
	z.mu.Lock()
	z.known = known
	z.mu.Unlock()
	pause := min(max(sizesPause, sizesPart*time.Since(began)), sizesPauseMax)
	z.at = time.Now().Add(cmp.Or(cfg.hooks.sizesPause, pause))
}

// measureShard finds the middle key only if this node leads the shard, and it is to be
// split.
func measureShard(e engine.Engine, s *kv.ShardStatus, splitBytes int64) (shardSize, error) {
	size := shardSize{keys: kv.Range{Start: s.Start, End: s.End}}
	var err error
	size.bytes, err = mvcc.Bytes(mvcc.EngineOf(s.ID, e), size.keys)
	size.bytes = max(size.bytes, 1) // 0 is for a shard that was not measured
	if err != nil || splitBytes == 0 || size.bytes < splitBytes || s.Replicas == nil ||
		s.ID.IsTenant() {
		return size, err
	}
	size.middle, err = mvcc.Middle(e, size.keys)
	return size, err
}

// tell adds the sizes to the status of shards, except where the range has changed
// since.
func (z *shardSizes) tell(shards []kv.ShardStatus) {
	z.mu.Lock()
	defer z.mu.Unlock()
	for i := range shards {
		s := &shards[i]
		size, ok := z.known[s.ID]
		if ok && bytes.Equal(size.keys.Start, s.Start) && bytes.Equal(size.keys.End, s.End) {
			s.Bytes, s.Middle, s.Traffic = size.bytes, size.middle, size.traffic
		}
	}
}
