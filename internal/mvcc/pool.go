package mvcc

import (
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
	// listing are the caches that may have ranges. listedBytes is the size of their versions,
	// missed that of the versions that did not fit.
	listing             []*listed
	listedBytes, missed int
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
	// sparePart is the part of ListedBytesMax that is freed at once.
	sparePart = 512
	// missedTimes is how many times ListedBytesMax may be missed before the cached ranges are
	// dropped for those that are read now.
	missedTimes = 16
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
	if p.listedRoom() < 0 {
		p.clearListed()
	}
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

// shrinkListed makes the caches of ranges fit again after a write, at the cost of the largest.
// It frees a little more, so that the next writes need no search.
func (p *RecentPool) shrinkListed() {
	if p.listedRoom() >= 0 {
		return
	}
	largest := slices.MaxFunc(p.listing, func(a, b *listed) int { return a.bytes - b.bytes })
	largest.shrink(p.bounds.ListedBytesMax / sparePart)
}

// isListingInVain reports whether other ranges are read than those that are cached.
func (p *RecentPool) isListingInVain() bool {
	return p.missed > missedTimes*p.bounds.ListedBytesMax
}

func (p *RecentPool) clearListed() {
	listing := p.listing
	p.listing, p.missed = nil, 0
	for _, l := range listing {
		l.clear()
	}
}
