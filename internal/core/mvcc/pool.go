package mvcc

import (
	"container/list"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// RecentPool is the memory that several Recents share, all of one goroutine. They evict as
// if they were one cache, so one shard may get all of it.
type RecentPool struct {
	bounds RecentBounds
	// members are the Recents that may have single keys. youngBytes is the size of their young
	// generations; each generation has half of BytesMax.
	members    []*Recent
	youngBytes int
	// byUse has each *listedRange, the one that was read last in front. listing is the number
	// of caches that have some, and listedBytes their size.
	byUse                list.List
	listing, listedBytes int
	// misses counts the reads that found no room for their ranges.
	misses int
}

// RecentBounds limits a RecentPool.
type RecentBounds struct {
	// BytesMax is the approximate size of the caches. Values longer than ValueBytesMax, or
	// than one part in valuePart of that, are not cached, only the rest of their versions.
	BytesMax, ValueBytesMax int
	// ListedBytesMax is the approximate size of the caches for whole ranges, beside
	// BytesMax; 0 disables them.
	ListedBytesMax int
	// DescendingOldMin is for how many old versions a descending read is cached. Most ask for the
	// newest keys of a prefix, and all that are appended there would displace other lists.
	DescendingOldMin int64
}

const (
	// valuePart keeps one value from displacing most others.
	valuePart = 8
	// rangePart is the part of ListedBytesMax that a long list has in one range. Reads leave
	// as much free for writes, which would else evict what the next read puts back.
	rangePart = 128
	// missesPerEviction is after how many reads without room some is made. If it was made for
	// each, lists of more than fits would evict every range just before they need it again.
	missesPerEviction = 16
	// evictedPart is the part of ListedBytesMax that is evicted at most for one read.
	evictedPart = 16
)

// NewRecentPool returns a pool without caches.
func NewRecentPool(bounds RecentBounds) *RecentPool { return &RecentPool{bounds: bounds} }

// NewRecent returns an empty cache of an engine that has all revisions up to and including
// through.
func (p *RecentPool) NewRecent(through kv.Revision) *Recent {
	r := &Recent{pool: p, through: through}
	if p.bounds.ListedBytesMax > 0 {
		r.listed = newListed(p)
	}
	return r
}

// Limit changes the size for single keys, and that for ranges. Lower ones take effect at once.
func (p *RecentPool) Limit(bytesMax int) {
	if bytesMax < p.bounds.BytesMax {
		for _, r := range p.members {
			r.old = nil
		}
	}
	p.bounds.BytesMax = bytesMax
	if p.bounds.ListedBytesMax > 0 {
		p.bounds.ListedBytesMax = max(bytesMax, 1)
	}
	p.evictListed(0)
}

// valueBytesMax returns the length of the longest value that is cached with a single key.
func (p *RecentPool) valueBytesMax() int {
	return min(p.bounds.ValueBytesMax, p.bounds.BytesMax/valuePart)
}

// makeRoom drops the old generations and begins young ones, unless so many more bytes fit.
func (p *RecentPool) makeRoom(bytes int) {
	if p.youngBytes+bytes <= p.bounds.BytesMax/2 {
		return
	}
	p.youngBytes = 0
	p.members = slices.DeleteFunc(p.members, func(r *Recent) bool {
		r.young, r.old, r.bytes = nil, r.young, 0
		r.member = len(r.old) > 0
		return !r.member
	})
}

// listedRoom returns how many more bytes fit into the caches of ranges.
func (p *RecentPool) listedRoom() int { return p.bounds.ListedBytesMax - p.listedBytes }

// roomForLists returns how many more bytes reads may put there.
func (p *RecentPool) roomForLists() int { return p.listedRoom() - p.spareBytes() }

// spareBytes returns what the keys of a read leave free: for their range, and for writes.
func (p *RecentPool) spareBytes() int { return listedOverhead + p.bounds.ListedBytesMax/rangePart }

// rangeBytes returns the size to which cached ranges are joined and split.
func (p *RecentPool) rangeBytes() int {
	return max(p.bounds.ListedBytesMax/rangePart, 4*listedOverhead)
}

// isSmall reports whether a range has at most a quarter of the usual size. Fewer than rangesMax
// others fit into the pool.
func (p *RecentPool) isSmall(r *listedRange) bool { return r.bytes <= p.rangeBytes()/4 }

// noteMiss is called after a read that had no room for so many bytes.
func (p *RecentPool) noteMiss(bytes int) {
	if p.misses++; p.misses%missesPerEviction == 0 {
		bytesMax := max(p.bounds.ListedBytesMax/evictedPart, p.rangeBytes())
		p.evictListed(p.spareBytes() + min(bytes, bytesMax))
	}
}

// evictListed evicts the ranges that were read longest ago, until there is so much room.
func (p *RecentPool) evictListed(room int) {
	for p.listedRoom() < room && p.byUse.Len() > 0 {
		r := p.byUse.Back().Value.(*listedRange)
		r.cache.evict(r)
	}
}
