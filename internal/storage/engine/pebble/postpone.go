package pebble

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// postponedMax is how many layers L0 may have beyond l0Due because compactions are postponed.
	postponedMax = 6
	// postponedIdle is how long they wait for the next layer.
	postponedIdle = 15 * time.Second
	// postponedFreeBytes of the disk must be free. Its reserve has no room for a large compaction.
	postponedFreeBytes = 2 << 30
)

// These are about how long one more layer of L0 delays a read. A deleted key delays each scan that
// passes it. Compactions are postponed until that has cost about as much as one of them.
const (
	lookupCost     = time.Microsecond
	iteratorCost   = 10 * time.Microsecond
	deletionCost   = 10 * time.Microsecond
	compactionCost = 150 * time.Millisecond
)

// postponer decides whether compactions of L0 wait for more flushes (decision 41).
//
// They write the whole next level again, however few layers they take along. So it is cheaper to
// wait for many, unless reads have to search them meanwhile. Followers hardly read, and neither do
// leaders whose keys are cached.
//
//	L0 is due ──▶ postponed ──▶ released, until L0 has fewer layers ──▶ L0 is due …
type postponer struct {
	// layerCost is what each layer has cost since the scheduler last looked.
	layerCost atomic.Int64
	// hurried counts those who wait for a compaction.
	hurried atomic.Int32
	// layers is how many layers of L0 there are because of postponing. They are no sign of lag.
	layers atomic.Int32

	// The rest belongs to the scheduler's goroutine. cost is what postponing has cost so far.
	cost time.Duration
	// grownAt is when postponing began, or L0 last got a layer; zero before.
	grownAt time.Time
	// releasedTo is set once it has ended: compactions go on until L0 has fewer layers. Under heavy
	// writes it may never get below l0Due.
	releasedTo int
}

// backlog is what postponing depends on.
type backlog struct {
	l0Layers int
	// l0First tells that the next compaction is of L0.
	l0First bool
	// freeBytes is 0 if the file system does not tell, as one in memory.
	freeBytes uint64
}

// backlog takes Pebble's lock.
func (e *Engine) backlog() backlog {
	disk, _ := e.options.FS.GetDiskUsage(e.dir)
	levels := e.db.Metrics().Levels
	isMoreUrgent := func(l pebble.LevelMetrics) bool { return l.Score >= levels[0].Score }
	return backlog{
		l0Layers: int(levels[0].Sublevels), freeBytes: disk.AvailBytes,
		l0First: !slices.ContainsFunc(levels[1:], isMoreUrgent),
	}
}

// charge notes a cost that each layer of L0 has.
func (p *postponer) charge(cost time.Duration) { p.layerCost.Add(int64(cost)) }

// postpones reports whether the compaction that Pebble has picked is to wait.
func (p *postponer) postpones(now time.Time, b backlog) bool {
	if b.l0Layers < max(p.releasedTo, l0Due) {
		p.reset()
	}
	if p.releasedTo > 0 || !b.l0First || b.l0Layers < l0Due || b.freeBytes < postponedFreeBytes {
		return false
	}
	beyond := int32(min(b.l0Layers-l0Due, postponedMax))
	// No layers count as postponed if the first look releases the compaction.
	if p.grownAt.IsZero() || p.layers.Swap(beyond) < beyond {
		p.grownAt = now
	}
	p.cost += time.Duration(int64(b.l0Layers) * p.layerCost.Swap(0))
	if beyond == postponedMax || p.cost >= compactionCost || p.hurried.Load() > 0 ||
		now.Sub(p.grownAt) >= postponedIdle {
		p.releasedTo = min(b.l0Layers, l0Due+postponedMax/2)
	}
	return p.releasedTo == 0
}

// reset is called when L0 was compacted.
func (p *postponer) reset() {
	p.cost, p.grownAt, p.releasedTo = 0, time.Time{}, 0
	p.layers.Store(0)
	p.layerCost.Store(0)
}

// lagging returns how many layers of L0 there would be without postponing.
func (p *postponer) lagging(l0Layers int32) int { return int(l0Layers - p.layers.Load()) }
