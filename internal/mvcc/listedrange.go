package mvcc

import (
	"bytes"
	"container/list"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
)

// listedRange is a range whose keys are cached. It is evicted as a whole, so a long list is
// cached as several.
type listedRange struct {
	kv.Range
	// since is the lowest revision that may be read.
	since kv.Revision
	// Reads from revision lastDeletion on need not look at deleted keys: a queue has thousands.
	lastDeletion kv.Revision
	// bytes is at least the size of the newest versions of its keys.
	bytes int
	cache *listed
	// use is its place in RecentPool.byUse.
	use *list.Element
}

// size returns what a range takes beside its keys.
func (r *listedRange) size() int { return len(r.Start) + len(r.End) + listedOverhead }

func newRangeTree() *btree.BTreeG[*listedRange] {
	return btree.NewBTreeGOptions(
		func(a, b *listedRange) bool { return bytes.Compare(a.Start, b.Start) < 0 },
		btree.Options{NoLocks: true})
}

// below returns the last range that starts below key, or at it if that is allowed.
func (l *listed) below(key []byte, orAt bool) (found *listedRange) {
	l.rangePivot.Start = key
	l.ranges.Descend(&l.rangePivot, func(r *listedRange) bool {
		if orAt || !bytes.Equal(r.Start, key) {
			found = r
		}
		return found == nil
	})
	return found
}

// from returns the first range that starts at key or above.
func (l *listed) from(key []byte) (found *listedRange) {
	l.rangePivot.Start = key
	l.ranges.Ascend(&l.rangePivot, func(r *listedRange) bool {
		found = r
		return false
	})
	return found
}

// find returns the range that has key, or nil. A nil cache has none.
func (l *listed) find(key []byte) *listedRange {
	if l == nil || l.ranges.Len() == 0 {
		return nil
	}
	if r := l.below(key, true); r != nil && r.Contains(key) {
		return r
	}
	return nil
}

// firstPart returns the first part of keys that lies in one range, and that range, or in none.
func (l *listed) firstPart(keys kv.Range) (part kv.Range, in *listedRange) {
	if r := l.find(keys.Start); r != nil {
		return keys.Intersect(r.Range), r
	}
	if next := l.from(keys.Start); next != nil {
		return keys.Intersect(kv.Range{End: next.Start}), nil
	}
	return keys, nil
}

// lastPart is firstPart for descending reads.
func (l *listed) lastPart(keys kv.Range) (part kv.Range, in *listedRange) {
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

// include adds a range that overlaps no other, and whose keys are in the trees. It takes in the
// ranges that it touches, as long as it stays small.
func (l *listed) include(r listedRange) {
	r.Start, r.End = bytes.Clone(r.Start), bytes.Clone(r.End)
	if lower := l.below(r.Start, false); lower != nil && bytes.Equal(lower.End, r.Start) &&
		l.absorb(&r, lower) {
		r.Start = lower.Start
	}
	if upper := l.find(r.End); r.End != nil && upper != nil && l.absorb(&r, upper) {
		r.End = upper.End
	}
	r.use = l.pool.byUse.PushFront(&r)
	l.add(&r)
	l.splitLarge(&r)
}

// absorb removes a neighbor of r and leaves its keys to r, unless they are too many.
func (l *listed) absorb(r, neighbor *listedRange) bool {
	if r.bytes+neighbor.bytes > l.pool.rangeBytes() {
		return false
	}
	r.since, r.bytes = max(r.since, neighbor.since), r.bytes+neighbor.bytes
	r.lastDeletion = max(r.lastDeletion, neighbor.lastDeletion)
	l.remove(neighbor)
	return true
}

// splitLarge splits a range that may have grown to twice the usual size. The higher parts are
// evicted first.
func (l *listed) splitLarge(r *listedRange) {
	usual := l.pool.rangeBytes()
	if r.bytes <= 2*usual {
		return
	}
	var c listedCursor
	c.open(l, r.Range, false, true)
	r.bytes = 0
	for v := c.next(); v != nil; v = c.next() {
		if r.bytes >= usual {
			r = l.split(r, bytes.Clone(v.key))
		}
		r.bytes += v.listedSize()
	}
}

// split ends a range at a key, and returns a new one for the rest.
func (l *listed) split(r *listedRange, key []byte) *listedRange {
	rest := &listedRange{
		Range: kv.Range{Start: key, End: r.End}, since: r.since, lastDeletion: r.lastDeletion,
	}
	rest.use = l.pool.byUse.InsertAfter(rest, r.use)
	l.add(rest)
	l.grow(len(key) - len(r.End))
	r.End = key
	return rest
}

// add enters a range that has its place in the pool.
func (l *listed) add(r *listedRange) {
	if l.ranges.Len() == 0 {
		l.pool.listing++
	}
	r.cache = l
	l.ranges.Set(r)
	l.grow(r.size())
}

// remove takes a range out of the cache and the pool, and leaves its keys in the trees.
func (l *listed) remove(r *listedRange) {
	l.pool.byUse.Remove(r.use)
	l.ranges.Delete(r)
	l.grow(-r.size())
	if l.ranges.Len() == 0 {
		l.pool.listing--
	}
}

// evict drops a range with its keys.
func (l *listed) evict(r *listedRange) {
	if l.ranges.Len() == 1 {
		l.clear()
		return
	}
	var keys []*listedVersion
	var c listedCursor
	c.open(l, r.Range, false, true)
	for v := c.next(); v != nil; v = c.next() {
		keys = append(keys, v)
	}
	for _, v := range keys {
		l.dropKey(v)
	}
	l.remove(r)
}
