package node

import (
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/pace"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

const (
	// recentBytesLeast is where the caches of newest versions begin.
	recentBytesLeast = 4 << 20
	// The engine's cache begins with room for the filters and indexes of its files, which every
	// lookup reads: a part in storedPerIndex, and cacheBytesMin at least.
	storedPerIndex = 64
	// blocksPatience lets the caches of newest versions fill first, and take the reads away. They
	// take none that go to the past, so pastPatience only passes over a single burst.
	blocksPatience, pastPatience = 9, 1
)

// cacheLimits has the sizes up to which the caches may fill now.
type cacheLimits struct{ recent, blocks atomic.Int64 }

// sizeCaches gives the caches as much of their shares as they are seen to use, until the node
// stops. It also measures resources.writeRate.
func (n *Node) sizeCaches() {
	var recent, blocks pace.CacheSize
	limits, written := &n.cacheLimits, uint64(0)
	limits.recent.Store(recentBytesLeast)
	limits.blocks.Store(n.cfg.blockCacheBytes())
	for ok := true; ok; ok = sched.AwaitBeat(n.stopping, time.Second) {
		use, total := n.limitRecent(limits.recent.Load())
		limits.recent.Store(recent.EndSecond(use, recentBytesLeast, int64(n.cfg.recentBytes())))
		n.writeRate.Store(int64(total - min(written, total)))
		if written = total; n.cfg.CacheBytes != 0 {
			continue
		}
		least := max(n.space.storage().InUseBytes/storedPerIndex, cacheBytesMin)
		if blocks.Patience = blocksPatience; use.Past > use.Missed {
			blocks.Patience = pastPatience
		}
		reads := pace.CacheUse{Missed: use.Missed + use.Past} // the saved ones have not come here
		limits.blocks.Store(blocks.EndSecond(reads, least, n.cfg.blockCacheBytes()))
		n.engine.(engine.FileLister).LimitCache(limits.blocks.Load())
	}
}

// limitRecent sets the size of the caches of newest versions. It returns their use since the last
// call, and the bytes of all puts since the start.
func (n *Node) limitRecent(bytes int64) (use pace.CacheUse, written uint64) {
	for _, t := range n.threads.get() {
		t.call(n.stopping, func(_ wire.Instant, w *worker.Worker) {
			pool := w.Replicas().LimitCaches(int(bytes))
			own := pool.TakeUse()
			use.Saved, use.Missed = use.Saved+own.Saved, use.Missed+own.Missed
			use.Past += own.Past
			written += pool.Written().PutBytes
		})
	}
	return use, written
}

func (s sink) caches(limits *cacheLimits) {
	s.put(cacheLimitBytes, float64(limits.recent.Load()), "versions")
	s.put(cacheLimitBytes, float64(limits.blocks.Load()), "blocks")
}
