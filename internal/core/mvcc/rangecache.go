package mvcc

import (
	"bytes"
	"slices"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/kv"
)

// rangeCache caches the newest versions of all keys in recently read ranges, so that the
// cost of listing them again depends on the number of keys, not of versions.
//
// Replaced versions stay for a while, for reads a little in the past.
//
// Invariants:
//
//  1. keys and dead have every key of a range that is live at its revision since or later, and
//     no key outside of the ranges. dead has those whose newest version is a deletion.
//  2. The engine has no version between two that follow each other in a list of versions.
type rangeCache struct {
	// ranges do not overlap.
	ranges     *btree.BTreeG[*cachedRange]
	keys, dead *btree.BTreeG[*cachedVersion]
	// written has the latest writes to the ranges, oldest first. replacedBytes is the
	// size of the versions that they replaced, and emptied at least the number that are evicted.
	written                []*cachedVersion
	replacedBytes, emptied int
	// bytes is the size of all cached versions and ranges.
	bytes int
	pool  *CachePool
	// The pivots are for searches, which would allocate one each.
	pivot      cachedVersion
	rangePivot cachedRange
}

// cachedVersion is a key's newest version or a replaced one.
type cachedVersion struct {
	version
	// older is the previous version, if known. first means that the key was not live
	// before this version, from the since of its range on.
	older *cachedVersion
	first bool
}

const (
	// rangeOverhead estimates the overhead of a version or a range beside its bytes.
	rangeOverhead = 240
	// writtenMax is how many writes in the past reads are served from memory, unless
	// the replaced versions take too much of it.
	writtenMax   = 1 << 16
	replacedPart = 4
	// Beyond replacedBytesFew they also take at most one part in heldPart of what is cached.
	replacedBytesFew, heldPart = 4 << 20, 8
)

func newRangeCache(pool *CachePool) *rangeCache {
	return &rangeCache{
		pool: pool, ranges: newRangeTree(), keys: newVersionTree(), dead: newVersionTree(),
	}
}

// grow notes that the cached versions have so many more bytes.
func (l *rangeCache) grow(bytes int) {
	l.bytes += bytes
	l.pool.rangesBytes += bytes
}

// clear forgets everything.
func (l *rangeCache) clear() {
	for _, r := range l.ranges.Items() {
		l.remove(r)
	}
	l.grow(-l.bytes)
	*l = *newRangeCache(l.pool)
}

func newVersionTree() *btree.BTreeG[*cachedVersion] {
	return btree.NewBTreeGOptions(
		func(a, b *cachedVersion) bool { return bytes.Compare(a.key, b.key) < 0 },
		btree.Options{NoLocks: true})
}

// trees returns the tree for a key with this newest version, and the other one.
func (l *rangeCache) trees(newest *cachedVersion) (own, other *btree.BTreeG[*cachedVersion]) {
	if newest.Tombstone {
		return l.dead, l.keys
	}
	return l.keys, l.dead
}

// lookup returns the version of key at a revision, if known.
func (l *rangeCache) lookup(key []byte, at kv.Revision) (v version, found, known bool) {
	if r := l.find(key); r == nil || at < r.since {
		return v, false, false
	}
	l.pivot.key = key
	newest, ok := l.keys.Get(&l.pivot)
	if !ok {
		newest, ok = l.dead.Get(&l.pivot)
	}
	if !ok {
		return version{key: key}, false, true
	}
	return newest.visible(at)
}

// visible returns the version at a revision, if known. v is the newest one.
func (v *cachedVersion) visible(at kv.Revision) (_ version, found, known bool) {
	for v.mod > at {
		if v.older == nil {
			return version{key: v.key}, false, v.first
		}
		v = v.older
	}
	return v.version, true, true
}

// cachedSize returns what a version takes in the cache.
func (v *version) cachedSize() int {
	if len(v.Value) > cost.LongValueBytes {
		return len(v.key) + rangeOverhead
	}
	return len(v.key) + len(v.Value) + rangeOverhead
}

// write adds a new version of a key in a range.
func (l *rangeCache) write(r *cachedRange, v version) {
	n := &cachedVersion{version: v}
	n.keep()
	own, other := l.trees(n)
	old, replaced := own.Set(n)
	if !replaced {
		old, replaced = other.Delete(n)
	}
	if n.Tombstone {
		r.lastDeletion = max(r.lastDeletion, n.mod)
	}
	oldBytes := 0
	if n.first = !replaced; replaced {
		n.older, oldBytes = old, old.cachedSize()
	}
	l.replacedBytes += oldBytes
	l.grow(n.cachedSize())
	l.resize(r, n.cachedSize()-oldBytes)
	l.written = append(l.written, n)
	replacedMax := min(l.pool.bounds.RangeBytesMax/replacedPart,
		max(l.pool.rangesBytes/heldPart, replacedBytesFew)) / l.pool.listing
	for len(l.written) > writtenMax || l.replacedBytes > replacedMax {
		l.dropReplaced(l.written[0])
		l.written[0] = nil
		l.written = l.written[1:]
	}
	l.pool.evictRanges(0)
}

// keep copies bytes that will change, and leaves out a long value.
func (v *cachedVersion) keep() {
	if len(v.Value) > cost.LongValueBytes {
		v.Value, v.bare = nil, true
	}
	if v.lasting {
		return
	}
	v.lasting = true
	both := arena{free: make([]byte, 0, len(v.key)+len(v.Value))}
	v.key = both.clone(v.key)
	if v.Value != nil {
		v.Value = both.clone(v.Value)
	}
}

// dropReplaced drops the version that the oldest write replaced, and the key if the
// write deleted it.
func (l *rangeCache) dropReplaced(v *cachedVersion) {
	l.forgetOlder(v)
	if !v.Tombstone {
		return
	}
	if newest, ok := l.dead.Get(v); ok && newest == v {
		l.dead.Delete(v)
		l.grow(-v.cachedSize())
		r := l.find(v.key)
		r.since = max(r.since, v.mod)
		l.resize(r, -v.cachedSize())
	}
}

func (l *rangeCache) forgetOlder(v *cachedVersion) {
	for v.older != nil {
		size := v.older.cachedSize()
		l.grow(-size)
		l.replacedBytes -= size
		v.older, v = nil, v.older
	}
}

// dropKeys drops keys by their newest versions. It empties all their versions, which written may
// have, and takes them out of that once they may be half of it.
func (l *rangeCache) dropKeys(keys []*cachedVersion) {
	for _, newest := range keys {
		own, _ := l.trees(newest)
		own.Delete(newest)
		for v := newest; v != nil; l.emptied++ {
			if l.grow(-v.cachedSize()); v != newest {
				l.replacedBytes -= v.cachedSize()
			}
			older := v.older
			*v = cachedVersion{}
			v = older
		}
	}
	if l.emptied > len(l.written)/2 {
		isEmpty := func(v *cachedVersion) bool { return v.mod == 0 }
		l.written, l.emptied = slices.Clone(slices.DeleteFunc(l.written, isEmpty)), 0
	}
}
