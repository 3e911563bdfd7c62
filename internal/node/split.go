package node

import (
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// makeDurable flushes the engine.
func (r *resources) makeDurable() bool {
	err := r.engine.Flush()
	if err != nil {
		r.fail(err)
	}
	return err == nil
}

// adopt opens the replicas of shards that were split off on this node. The caller has
// flushed the engine: a replica that has voted must not be lost and start again.
func (r *resources) adopt(list []replica.Birth) {
	threads := r.threads.get()
	for _, b := range list {
		t := threads[worker.Slot{Count: len(threads)}.Of(b.Shard)]
		t.inbox.put(event{run: func(now wire.Instant, w *worker.Worker) {
			if err := w.Adopt(now, b); err != nil {
				r.fail(err)
			}
		}})
	}
}

// offerCounts passes the counts of a merged shard to the thread of the shard that takes its keys.
func (r *resources) offerCounts(given replica.GivenCounts) {
	threads := r.threads.get()
	t := threads[worker.Slot{Count: len(threads)}.Of(given.Target)]
	t.inbox.put(event{run: func(_ wire.Instant, w *worker.Worker) { w.OfferCounts(given) }})
}

// newShardGrace is how long a shard that was just split off may lack a leader, or a
// replica here, before a node that was ready counts as not ready.
const newShardGrace = 5 * time.Second

// newShards remembers when this node first saw each shard in the map. After a start these are
// old shards too, so it only counts once the node has had all its copies.
type newShards struct {
	mu    sync.Mutex
	since map[kv.ShardID]time.Time
}

// mapChanged takes the next map. The shards of the first one are not new.
func (y *newShards) mapChanged(m *placement.Map) {
	y.mu.Lock()
	defer y.mu.Unlock()
	first, since := y.since == nil, map[kv.ShardID]time.Time{}
	for _, s := range m.Shards {
		at, known := y.since[s.ID]
		if !known && !first && s.Parent != kv.SystemShard {
			at = time.Now()
		}
		since[s.ID] = at
	}
	y.since = since
}

func (y *newShards) has(shard kv.ShardID) bool {
	y.mu.Lock()
	defer y.mu.Unlock()
	return time.Since(y.since[shard]) < newShardGrace
}
