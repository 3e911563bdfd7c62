package node

import (
	"cmp"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Shares of a node's memory (Config.MemoryBytes): a tenth for the engine's cache, a
// fifth for its memtables if the disk does not keep up, a sixteenth for the newest log
// entries, a twelfth for the newest versions of single keys, and as much for the newest
// versions in ranges. An eighth is for pending writes. What callers hold has one budget: see
// budgetOf. Of the node's memory, responses to long ranges may take at most half, decoded
// transactions a quarter, other responses and unread events an eighth each, and the messages of
// streams a twelfth. Larger sizes than these limits are of little use, except for caches: see
// blockCacheBytes.
const (
	cacheBytesUsual   = 128 << 20
	cacheBytesMin     = 8 << 20 // of one that is set
	memtableBytesMax  = 16 << 20
	memtableBytesMin  = 1 << 20
	unflushedBytesMax = 192 << 20
	changesBytesMax   = 32 << 20
	recentBytesUsual  = 64 << 20
	recentBytesMax    = 256 << 20 // the collector scans these caches

	cacheDivisor    = 10
	memtableDivisor = 60 // four of them and the cache are below a fifth, too
	logDivisor      = 16
	recentDivisor   = 12
	keptDivisor     = 19 // each takes about five times its size on every replica
	changesDivisor  = 24

	longRangeDivisor = 2
	answerDivisor    = 8
	messageDivisor   = 12
	txnDivisor       = 4
	writeDivisor     = 8
	watchDivisor     = 8
)

// Of the memory above plentyBytes, the engine's cache gets a sixth. That leaves room for the page
// cache, and for programs on the machine that the node does not know of.
const (
	plentyBytes   = 2 << 30
	plentyDivisor = 6
	// blocksPerRecent is the size of a large cache of the engine, in caches of newest versions.
	blocksPerRecent = 8
)

// blockCacheBytes returns the size of the engine's cache.
func (c *Config) blockCacheBytes() int64 {
	plenty := max(c.MemoryBytes/int64(1+c.Neighbors)-plentyBytes, 0)
	return cmp.Or(c.CacheBytes,
		shareOf(c.MemoryBytes, cacheDivisor, cacheBytesUsual)+plenty/plentyDivisor)
}

// shareOf returns a share of the memory, or of something else, but at most most. 0 is an
// unlimited amount.
func shareOf(amount, divisor, most int64) int64 {
	if amount == 0 {
		return most
	}
	return min(amount/divisor, most)
}

// engineMemory sets the sizes of an engine's buffers that are not set yet. part is the size
// of a memtable, which is lower on a small disk.
func engineMemory(memoryBytes, part int64, o *engine.Options) {
	if o.MemtableBytes != 0 {
		return // a test's
	}
	memtable := max(shareOf(memoryBytes, memtableDivisor, memtableBytesMax), memtableBytesMin)
	o.MemtableBytes = uint64(min(memtable, part))
	o.UnflushedBytes = uint64(min(shareOf(memoryBytes, cacheDivisor, unflushedBytesMax),
		unflushedParts*part))
}

// checkCache checks the size of the engine's cache, if it is set.
func (c *Config) checkCache() error {
	switch {
	case c.CacheBytes == 0:
	case c.CacheBytes < cacheBytesMin:
		return kv.Invalid("cache-bytes: %d, it must be 0 or at least %dMiB",
			c.CacheBytes, cacheBytesMin>>20)
	case c.Engine == storage.Memory:
		return kv.Invalid("cache-bytes: storage-engine memory has no files, so it has no cache")
	}
	return nil
}

// unflushedParts bounds the memtables that wait for a flush, in parts.
const unflushedParts = 3

// logCacheBytes returns the size of the cache of log entries.
func logCacheBytes(memoryBytes int64) int64 {
	return shareOf(memoryBytes, logDivisor, raftlog.CacheBytesDefault)
}

// recentBytes returns the size of the caches of newest versions for single keys, of all
// replicas together. Those for ranges get as much again.
func (c *Config) recentBytes() int {
	most := min(max(c.blockCacheBytes()/blocksPerRecent, recentBytesUsual), recentBytesMax)
	return int(shareOf(c.MemoryBytes, recentDivisor, most))
}

// replicaBounds returns the bounds of each replica. Up to 16 may fill their buffers of events,
// which then take a twelfth of the memory.
func (c *Config) replicaBounds() replica.Bounds {
	b := replica.BoundsFor(c.Limits.RequestBytesMax)
	b.KeptBytesMax = int(shareOf(c.MemoryBytes, keptDivisor, int64(b.EffectBytesMax)))
	b.Cache.ChangesBytesMax = int(shareOf(c.MemoryBytes, changesDivisor, changesBytesMax))
	b.EventBytesMax = int(shareOf(c.MemoryBytes, 12*16, int64(b.EventBytesMax)))
	return b
}

// ledgerDivisors has the bytes of the node's memory for each unit that callers may hold.
var ledgerDivisors = map[admission.Resource]int64{
	admission.Answers:      answerDivisor,
	admission.LongAnswers:  longRangeDivisor,
	admission.Messages:     messageDivisor,
	admission.Transactions: txnDivisor,
	admission.Events:       watchDivisor,
	admission.Streams:      64 << 10,
	admission.Calls:        64 << 10,
	admission.Renewals:     96 << 10,
	admission.Leases:       4 << 10,
}

// A busy node of any size needs memory for its runtime, its peers' messages and its log's buffers.
// So a small one has less than its share for callers: these amounts come off first.
const (
	baseBytes         = 128 << 20
	overheadBaseBytes = 160 << 20
)

// budgetOf returns the bounds for all that callers hold. Bytes is what the caches and the engine
// leave when they are full.
func budgetOf(memoryBytes int64) admission.Budget {
	const smallCachesBytes = 48 << 20 // by which those of a small node exceed three eighths
	besideCaches := memoryBytes/8*5 - smallCachesBytes
	bytes := max(min(besideCaches, (memoryBytes-baseBytes)/10*7), memoryBytes/4)
	overhead := max(memoryBytes-overheadBaseBytes, memoryBytes/6)
	return admission.Budget{Bytes: bytes, OverheadBytes: min(overhead, mostOf(bytes))}
}

// mostOf returns what one kind of use may take of a budget. The last ninth is for the others.
func mostOf(budgetBytes int64) int64 { return budgetBytes / 9 * 8 }

// sizeLedger sets the bounds of a ledger.
func sizeLedger(l *admission.Ledger, memoryBytes int64) {
	for resource, divisor := range ledgerDivisors {
		most := l.Size(resource)
		if memoryBytes > 0 {
			most = min(most, mostOf(budgetOf(memoryBytes).Bytes))
		}
		l.SetSize(resource, shareOf(memoryBytes, divisor, most))
	}
	l.SetSize(admission.Watches, int64(watchBounds(memoryBytes).WatchesMax))
}

// pendingWriteBytes returns the limit for writes that were received and are not answered yet.
func pendingWriteBytes(memoryBytes int64) int64 {
	const copies = 6 // as a message, decoded, in the log, for two peers, and in a memtable
	if memoryBytes == 0 {
		return nodeWriteBytesMax
	}
	spare := max((memoryBytes-baseBytes)/copies, 2*admission.WriteBytes.Min)
	return min(shareOf(memoryBytes, writeDivisor, nodeWriteBytesMax), spare)
}

// backlogBytes returns how much may wait for one peer, and for the log. The least is more than the
// longest message counts in a peer's queue.
func backlogBytes(memoryBytes int64) int {
	const divisor, least, most = 12, 20 << 20, 64 << 20
	return int(max(shareOf(memoryBytes, divisor, most), least))
}

// A watch takes about watchBytes. A node allows watchesMin however little memory it has.
const (
	watchBytes = 2 << 10
	watchesMin = 100_000
)

// Watches hold the previous values of a revision up to this part of the memory for events.
const (
	pendingDivisor  = 16
	pendingBytesMin = 4 << 20
	// revisionDivisor is for all events of a revision, which take about twice what they count.
	revisionDivisor = 4
)

// A node reads history for one group of watches for each catchUpBytes of its memory.
const (
	catchUpBytes = 40 << 20
	catchUpsMin  = 4
)

// watchBounds returns the limits of a hub. Events for slow clients get a share of the
// memory, and the watches as much. One stream may have half of them: etcd's clients put all
// their watches on one, and a client that leaks them must leave room for the others.
func watchBounds(memoryBytes int64) watch.Bounds {
	bounds := watch.DefaultBounds()
	bounds.AllBytesMax = int(shareOf(memoryBytes, watchDivisor, int64(bounds.AllBytesMax)))
	bounds.PendingBytesMax = max(bounds.AllBytesMax/pendingDivisor, pendingBytesMin)
	bounds.RevisionBytesMax = int(memoryBytes / revisionDivisor)
	catchUps := shareOf(memoryBytes, catchUpBytes, int64(bounds.CatchUpsMax))
	bounds.CatchUpsMax = max(int(catchUps), catchUpsMin)
	room := shareOf(memoryBytes, watchDivisor*watchBytes, int64(bounds.WatchesMax))
	bounds.WatchesMax = max(int(room), watchesMin)
	bounds.StreamWatchesMax = bounds.WatchesMax / 2
	bounds.WatchesMax += bounds.WatchesMax/3 + 1 // one caller gets three quarters
	return bounds
}

// EngineBytesMax returns the maximum size of the engine's cache and memtables, for a
// Config's MemoryBytes and CacheBytes.
func EngineBytesMax(memoryBytes, cacheBytes int64) int64 {
	share := shareOf(memoryBytes, cacheDivisor, unflushedBytesMax)
	c := Config{MemoryBytes: memoryBytes, CacheBytes: cacheBytes}
	return share + max(share, c.blockCacheBytes())
}
