package mvcc

import (
	"container/list"
	"math/rand/v2"
	"slices"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/pace"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// CachePool is the memory for the caches of all replicas of a goroutine. They evict as
// if they were one cache, so one shard may get all of it.
type CachePool struct {
	bounds CacheBounds
	// members are the PointCaches that may have single keys. youngBytes is the size of their young
	// generations; each generation has half of BytesMax.
	members    []*PointCache
	youngBytes int
	// byUse is the LRU list of each *cachedRange, most recent in front. listing is the number
	// of caches that have some, and rangesBytes their size.
	byUse                list.List
	listing, rangesBytes int
	// random picks the reads that may evict. A counter could always pick the same one of two
	// that alternate.
	random rand.PCG
	// written is here because it outlives the replicas.
	written Written
	use     pace.CacheUse
	// changesBytes is the part of ChangesBytesMax for each replica, 0 for no bound.
	changesBytes int
}

// TakeUse returns the work of the reads since the last call.
func (p *CachePool) TakeUse() (use pace.CacheUse) {
	use, p.use = p.use, use
	return use
}

// readCost returns what it takes to read a version from the engine, by a seek or else by a step.
func readCost(find int64, v *version) int64 {
	if len(v.Value) < engine.ApartBytes {
		return find
	}
	return max(find, cost.ReadApart) + int64(len(v.Value)>>10)
}

// Written counts applied writes.
type Written struct {
	// PutBytes is the size of the puts' keys and values.
	Puts, PutBytes, Deletes uint64
}

func (c *Written) add(w *Write) {
	if w.Tombstone {
		c.Deletes++
		return
	}
	c.Puts++
	c.PutBytes += uint64(len(w.Key) + len(w.Value))
}

// Written returns what the pool's replicas have applied.
func (p *CachePool) Written() Written { return p.written }

// CacheBounds limits a CachePool.
type CacheBounds struct {
	// BytesMax is the approximate size of the caches. Values longer than ValueBytesMax, or
	// than one part in valuePart of that, are not cached, only the rest of their versions.
	BytesMax, ValueBytesMax int
	// RangeBytesMax is the approximate size of the caches for whole ranges, beside
	// BytesMax; 0 disables them.
	RangeBytesMax int
	// ChangesBytesMax, unless 0, is for the creations and deletions that the counts remember.
	ChangesBytesMax int
}

const (
	// valuePart keeps one value from displacing most others.
	valuePart = 8
	// rangePart is the part of RangeBytesMax that a long list has in one range. Reads leave
	// as much free for writes, which would else evict what the next read puts back.
	rangePart = 128
	// One in missesPerEviction reads from the engine may evict: see rangeCache.admit.
	missesPerEviction = 16
	// One read evicts at most one part in evictedPart of RangeBytesMax, and evictedBytesMax.
	evictedPart, evictedBytesMax = 16, 4 << 20
)

// NewCachePool returns a pool without caches.
func NewCachePool(bounds CacheBounds) *CachePool { return &CachePool{bounds: bounds} }

// Limit changes the size for single keys, and that for ranges. Lower ones take effect at once.
func (p *CachePool) Limit(bytesMax int) {
	if bytesMax < p.bounds.BytesMax {
		for _, r := range p.members {
			r.old = pointTable{}
		}
	}
	p.bounds.BytesMax = bytesMax
	p.makeRoom(0)
	if p.bounds.RangeBytesMax > 0 {
		p.bounds.RangeBytesMax = max(bytesMax, 1)
	}
	p.evictRanges(0)
}

// Divide tells the pool how many replicas share ChangesBytesMax. One gets a quarter at most.
func (p *CachePool) Divide(replicas int) {
	p.changesBytes = p.bounds.ChangesBytesMax / max(replicas, 4)
}

// valueBytesMax returns the length of the longest value that is cached with a single key.
func (p *CachePool) valueBytesMax() int {
	return min(p.bounds.ValueBytesMax, p.bounds.BytesMax/valuePart)
}

// makeRoom drops the old generations and begins young ones, unless so many more bytes fit.
func (p *CachePool) makeRoom(bytes int) {
	if p.youngBytes+bytes <= p.bounds.BytesMax/2 {
		return
	}
	p.youngBytes = 0
	p.members = slices.DeleteFunc(p.members, func(r *PointCache) bool {
		r.young, r.old, r.bytes = pointTable{}, r.young, 0
		r.member = r.old.len() > 0
		return !r.member
	})
}

// rangesRoom returns how many more bytes fit into the caches of ranges.
func (p *CachePool) rangesRoom() int { return p.bounds.RangeBytesMax - p.rangesBytes }

// roomForLists returns how many more bytes reads may put there.
func (p *CachePool) roomForLists() int { return p.rangesRoom() - p.spareBytes() }

// spareBytes returns what the keys of a read leave free: for their range, and for writes.
func (p *CachePool) spareBytes() int { return rangeOverhead + p.bounds.RangeBytesMax/rangePart }

// rangeBytes returns the size to which cached ranges are joined and split.
func (p *CachePool) rangeBytes() int {
	return max(p.bounds.RangeBytesMax/rangePart, 4*rangeOverhead)
}

// isSmall reports whether a range has at most a quarter of the usual size. Fewer than rangesMax
// others fit into the pool.
func (p *CachePool) isSmall(r *cachedRange) bool { return r.bytes <= p.rangeBytes()/4 }

// evictRanges evicts the least recently used ranges, until there is so much room.
func (p *CachePool) evictRanges(room int) {
	for p.rangesRoom() < room && p.byUse.Len() > 0 {
		r := p.byUse.Back().Value.(*cachedRange)
		r.cache.evict(r)
	}
}
