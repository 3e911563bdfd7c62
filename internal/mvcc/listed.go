package mvcc

import (
	"bytes"
	"slices"
	"sort"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
)

// listed caches the newest versions of all keys in recently read ranges, so that the
// cost of listing them again depends on the number of keys, not of versions.
//
// Replaced versions stay for a while, for reads a little in the past.
//
// Invariants:
//
//  1. keys and dead have every key of the ranges that is live at revision since or later, and no
//     key outside of them. A key is in dead if its newest version is a deletion, else in keys.
//  2. The engine has no version between two that follow each other in a list of versions.
type listed struct {
	// ranges are ascending and do not touch.
	ranges []kv.Range
	// Reads from revision lastDeletion on need not look at dead: a queue has thousands there.
	keys, dead          *btree.BTreeG[*listedVersion]
	since, lastDeletion kv.Revision
	// written has the latest writes to the ranges, oldest first. replacedBytes is the
	// size of the versions that they replaced.
	written       []*listedVersion
	replacedBytes int
	// bytes is the size of all cached versions. member tells that the pool lists this cache.
	bytes  int
	member bool
	pool   *RecentPool
	pivot  listedVersion
}

// listedVersion is a key's newest version or a replaced one.
type listedVersion struct {
	version
	// older is the previous version, if known. first means that the key was not live
	// before this version, from since on.
	older *listedVersion
	first bool
}

const (
	// listedOverhead estimates a version's overhead beside its bytes.
	listedOverhead = 240
	// listedRangesMax bounds the number of ranges, since adding one moves the others.
	listedRangesMax = 1000
	// writtenMax is how many writes in the past reads are served from memory, unless
	// the replaced versions take too much of it.
	writtenMax   = 1 << 16
	replacedPart = 4
)

func newListed(pool *RecentPool) *listed {
	l := &listed{pool: pool}
	l.clear()
	return l
}

// grow notes that the cached versions have so many more bytes.
func (l *listed) grow(bytes int) {
	l.bytes += bytes
	l.pool.listedBytes += bytes
}

// clear forgets everything.
func (l *listed) clear() {
	if p := l.pool; l.member {
		p.listing = slices.DeleteFunc(p.listing, func(other *listed) bool { return other == l })
	}
	l.grow(-l.bytes)
	*l = listed{pool: l.pool, keys: newListedTree(), dead: newListedTree()}
}

func newListedTree() *btree.BTreeG[*listedVersion] {
	return btree.NewBTreeGOptions(
		func(a, b *listedVersion) bool { return bytes.Compare(a.key, b.key) < 0 },
		btree.Options{NoLocks: true})
}

// trees returns the tree for a key with this newest version, and the other one.
func (l *listed) trees(newest *listedVersion) (own, other *btree.BTreeG[*listedVersion]) {
	if newest.Tombstone {
		return l.dead, l.keys
	}
	return l.keys, l.dead
}

// find returns the range that has key, or else the next one.
func (l *listed) find(key []byte) (i int, within bool) {
	i = sort.Search(len(l.ranges), func(i int) bool {
		end := l.ranges[i].End
		return end == nil || bytes.Compare(end, key) > 0
	})
	return i, i < len(l.ranges) && bytes.Compare(l.ranges[i].Start, key) <= 0
}

// part returns the first part of r that is entirely in memory or entirely not, or the last one.
func (l *listed) part(r kv.Range, last bool) (part kv.Range, inMemory bool) {
	if last {
		return l.lastPart(r)
	}
	i, inMemory := l.find(r.Start)
	switch {
	case inMemory:
		return r.Intersect(l.ranges[i]), true
	case i < len(l.ranges):
		return r.Intersect(kv.Range{End: l.ranges[i].Start}), false
	}
	return r, false
}

func (l *listed) lastPart(r kv.Range) (part kv.Range, inMemory bool) {
	i := sort.Search(len(l.ranges), func(i int) bool {
		return r.End != nil && bytes.Compare(l.ranges[i].Start, r.End) >= 0
	})
	if i == 0 {
		return r, false
	}
	last := l.ranges[i-1]
	if last.End == nil || r.End != nil && bytes.Compare(r.End, last.End) <= 0 {
		return r.Intersect(last), true
	}
	return r.Intersect(kv.Range{Start: last.End}), false
}

// lookup returns the version of key at a revision, if known.
func (l *listed) lookup(key []byte, at kv.Revision) (v version, found, known bool) {
	if at < l.since {
		return v, false, false
	}
	if _, within := l.find(key); !within {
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
func (v *listedVersion) visible(at kv.Revision) (_ version, found, known bool) {
	for v.mod > at {
		if v.older == nil {
			return version{key: v.key}, false, v.first
		}
		v = v.older
	}
	return v.version, true, true
}

func (v *listedVersion) size() int { return len(v.key) + len(v.Value) + listedOverhead }

// write adds a new version of a key in the ranges.
func (l *listed) write(v version) {
	n := &listedVersion{version: v}
	n.keep()
	own, other := l.trees(n)
	old, replaced := own.Set(n)
	if !replaced {
		old, replaced = other.Delete(n)
	}
	if n.Tombstone {
		l.lastDeletion = max(l.lastDeletion, n.mod)
	}
	if n.first = !replaced; replaced {
		n.older = old
		l.replacedBytes += old.size()
	}
	l.grow(n.size())
	l.written = append(l.written, n)
	replacedMax := l.pool.bounds.ListedBytesMax / replacedPart / max(1, len(l.pool.listing))
	for len(l.written) > writtenMax || l.replacedBytes > replacedMax {
		l.dropReplaced(l.written[0])
		l.written[0] = nil
		l.written = l.written[1:]
	}
	l.pool.shrinkListed()
}

// keep copies bytes that will change, and leaves out a long value.
func (v *listedVersion) keep() {
	if len(v.Value) > longValueBytes {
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
func (l *listed) dropReplaced(v *listedVersion) {
	l.forgetOlder(v)
	if !v.Tombstone {
		return
	}
	if newest, ok := l.dead.Get(v); ok && newest == v {
		l.dead.Delete(v)
		l.grow(-v.size())
		l.since = max(l.since, v.mod)
	}
}

func (l *listed) forgetOlder(v *listedVersion) {
	for v.older != nil {
		size := v.older.size()
		l.grow(-size)
		l.replacedBytes -= size
		v.older, v = nil, v.older
	}
}

// shrink drops the ends of the last ranges until the pool has so much room.
func (l *listed) shrink(room int) {
	for l.pool.listedRoom() < room && len(l.ranges) > 0 {
		last := &l.ranges[len(l.ranges)-1]
		v, ok := l.highest()
		if ok && bytes.Compare(v.key, last.Start) >= 0 {
			last.End = v.key
			if l.evict(v); bytes.Compare(last.End, last.Start) > 0 {
				continue
			}
		}
		l.ranges = l.ranges[:len(l.ranges)-1]
	}
}

// highest returns the highest key, live or dead.
func (l *listed) highest() (v *listedVersion, ok bool) {
	v, ok = l.keys.Max()
	if dead, some := l.dead.Max(); some && (!ok || bytes.Compare(dead.key, v.key) > 0) {
		return dead, true
	}
	return v, ok
}

// evict drops a key. It empties its versions, which written may keep for long.
func (l *listed) evict(newest *listedVersion) {
	own, _ := l.trees(newest)
	own.Delete(newest)
	for v := newest; v != nil; {
		if l.grow(-v.size()); v != newest {
			l.replacedBytes -= v.size()
		}
		older := v.older
		*v = listedVersion{}
		v = older
	}
}

// hasPlace reports whether include would add a range that begins or ends at a key.
func (l *listed) hasPlace(edge []byte) bool {
	if len(l.ranges) < listedRangesMax {
		return true
	}
	i, within := l.find(edge)
	return len(edge) > 0 && (within || i > 0 && bytes.Equal(l.ranges[i-1].End, edge))
}

// include adds a range that overlaps no other. It reports false if there are too many.
func (l *listed) include(r kv.Range) bool {
	if !l.hasPlace(r.Start) && !l.hasPlace(r.End) {
		return false
	}
	if !l.member {
		l.member, l.pool.listing = true, append(l.pool.listing, l)
	}
	i, _ := l.find(r.Start)
	r.End = bytes.Clone(r.End)
	if i > 0 && bytes.Equal(l.ranges[i-1].End, r.Start) {
		i--
		l.ranges[i].End = r.End
	} else {
		r.Start = bytes.Clone(r.Start)
		l.ranges = slices.Insert(l.ranges, i, r)
	}
	if r.End != nil && i+1 < len(l.ranges) && bytes.Equal(l.ranges[i+1].Start, r.End) {
		l.ranges[i].End = l.ranges[i+1].End
		l.ranges = slices.Delete(l.ranges, i+1, i+2)
	}
	return true
}
