package mvcc

import (
	"bytes"
	"container/list"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
)

// cachedRange is a range whose keys are cached. It is evicted as a whole, so a long list is
// cached as several.
type cachedRange struct {
	kv.Range
	// since is the lowest revision that may be read.
	since kv.Revision
	// Reads from revision lastDeletion on need not look at deleted keys: a queue has thousands.
	lastDeletion kv.Revision
	// bytes is the size of the newest versions of its keys, with the deleted ones.
	bytes int
	cache *rangeCache
	// use is its place in CachePool.byUse.
	use *list.Element
}

// A list opens an iterator of the engine between any two ranges, so a cache has at most rangesMax.
// Beyond that, rangesEvicted small ones go: each read of an absent prefix leaves one.
const (
	rangesMax     = 1000
	rangesEvicted = rangesMax / 8
)

// size returns what a range takes beside its keys.
func (r *cachedRange) size() int { return len(r.Start) + len(r.End) + rangeOverhead }

func newRangeTree() *btree.BTreeG[*cachedRange] {
	return btree.NewBTreeGOptions(
		func(a, b *cachedRange) bool { return bytes.Compare(a.Start, b.Start) < 0 },
		btree.Options{NoLocks: true})
}

// below returns the last range that starts below key, or at it if that is allowed.
func (l *rangeCache) below(key []byte, orAt bool) (found *cachedRange) {
	l.rangePivot.Start = key
	l.ranges.Descend(&l.rangePivot, func(r *cachedRange) bool {
		if orAt || !bytes.Equal(r.Start, key) {
			found = r
		}
		return found == nil
	})
	return found
}

// from returns the first range that starts at key or above.
func (l *rangeCache) from(key []byte) (found *cachedRange) {
	l.rangePivot.Start = key
	l.ranges.Ascend(&l.rangePivot, func(r *cachedRange) bool {
		found = r
		return false
	})
	return found
}

// find returns the range that has key, or nil. A nil cache has none.
func (l *rangeCache) find(key []byte) *cachedRange {
	if l == nil || l.ranges.Len() == 0 {
		return nil
	}
	if r := l.below(key, true); r != nil && r.Contains(key) {
		return r
	}
	return nil
}

// firstPart returns the first part of keys that lies in one range, and that range, or in none.
func (l *rangeCache) firstPart(keys kv.Range) (part kv.Range, in *cachedRange) {
	if r := l.find(keys.Start); r != nil {
		return keys.Intersect(r.Range), r
	}
	if next := l.from(keys.Start); next != nil {
		return keys.Intersect(kv.Range{End: next.Start}), nil
	}
	return keys, nil
}

// lastPart is firstPart for descending reads.
func (l *rangeCache) lastPart(keys kv.Range) (part kv.Range, in *cachedRange) {
	last, _ := l.ranges.Max()
	if keys.End != nil {
		last = l.below(keys.End, false)
	}
	switch {
	case last == nil:
		return keys, nil
	case last.End == nil || keys.End != nil && bytes.Compare(keys.End, last.End) <= 0:
		return keys.Intersect(last.Range), last
	}
	return keys.Intersect(kv.Range{Start: last.End}), nil
}

// include adds a range that overlaps no other, and whose keys are in the trees.
func (l *rangeCache) include(r *cachedRange) {
	r.Start, r.End = bytes.Clone(r.Start), bytes.Clone(r.End)
	r.use = l.pool.byUse.PushFront(r)
	l.add(r)
	l.joinSmall(r)
	l.splitLarge(r)
	if l.ranges.Len() > rangesMax {
		l.evictSmall()
	}
}

// resize notes that the keys of a range have so many more bytes, and keeps it near the usual size.
// Otherwise a queue would leave empty ranges behind, which each read of its head has to pass.
func (l *rangeCache) resize(r *cachedRange, bytes int) {
	if r.bytes += bytes; bytes < 0 && l.pool.isSmall(r) {
		l.joinSmall(r)
	}
	l.splitLarge(r)
}

// joinSmall lets r take in the ranges that it touches, as long as it stays within the usual size.
func (l *rangeCache) joinSmall(r *cachedRange) {
	fits := func(other *cachedRange) bool {
		return other != nil && r.bytes+other.bytes <= l.pool.rangeBytes()
	}
	if lower := l.below(r.Start, false); fits(lower) && bytes.Equal(lower.End, r.Start) {
		l.join(r, lower, kv.Range{Start: lower.Start, End: r.End})
	}
	if upper := l.find(r.End); r.End != nil && fits(upper) {
		l.join(r, upper, kv.Range{Start: r.Start, End: upper.End})
	}
}

// join removes a neighbor of r, and gives r the keys of both.
func (l *rangeCache) join(r, neighbor *cachedRange, both kv.Range) {
	l.remove(neighbor)
	l.setKeys(r, both)
	r.bytes += neighbor.bytes
	r.since = max(r.since, neighbor.since)
	r.lastDeletion = max(r.lastDeletion, neighbor.lastDeletion)
}

// setKeys changes the ends of a range. It keeps its place among the others.
func (l *rangeCache) setKeys(r *cachedRange, keys kv.Range) {
	before := r.size()
	r.Range = keys
	l.grow(r.size() - before)
}

// splitLarge splits a range that has grown to twice the usual size. The higher parts are
// evicted first.
func (l *rangeCache) splitLarge(r *cachedRange) {
	usual := l.pool.rangeBytes()
	if r.bytes <= 2*usual {
		return
	}
	var c cacheCursor
	c.open(l, r.Range, false, true)
	r.bytes = 0
	for v := c.next(); v != nil; v = c.next() {
		if r.bytes >= usual {
			r = l.split(r, bytes.Clone(v.key))
		}
		r.bytes += v.cachedSize()
	}
}

// split ends a range at a key, and returns a new one for the rest.
func (l *rangeCache) split(r *cachedRange, key []byte) *cachedRange {
	rest := &cachedRange{
		Range: kv.Range{Start: key, End: r.End}, since: r.since, lastDeletion: r.lastDeletion,
	}
	rest.use = l.pool.byUse.InsertAfter(rest, r.use)
	l.add(rest)
	l.setKeys(r, kv.Range{Start: r.Start, End: key})
	return rest
}

// add enters a range that has its place in the pool.
func (l *rangeCache) add(r *cachedRange) {
	if l.ranges.Len() == 0 {
		l.pool.listing++
	}
	r.cache = l
	l.ranges.Set(r)
	l.grow(r.size())
}

// remove takes a range out of the cache and the pool, and leaves its keys in the trees.
func (l *rangeCache) remove(r *cachedRange) {
	l.pool.byUse.Remove(r.use)
	l.ranges.Delete(r)
	l.grow(-r.size())
	if l.ranges.Len() == 0 {
		l.pool.listing--
	}
}

// evictSmall evicts the least recently used small ranges.
func (l *rangeCache) evictSmall() {
	for e := l.pool.byUse.Back(); e != nil && l.ranges.Len() > rangesMax-rangesEvicted; {
		r := e.Value.(*cachedRange)
		if e = e.Prev(); r.cache == l && l.pool.isSmall(r) {
			l.evict(r)
		}
	}
}

// evict drops a range with its keys.
func (l *rangeCache) evict(r *cachedRange) {
	if l.ranges.Len() == 1 {
		l.clear()
		return
	}
	var keys []*cachedVersion
	var c cacheCursor
	c.open(l, r.Range, false, true)
	for v := c.next(); v != nil; v = c.next() {
		keys = append(keys, v)
	}
	l.dropKeys(keys)
	l.remove(r)
}
