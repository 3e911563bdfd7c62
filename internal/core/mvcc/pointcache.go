package mvcc

import (
	"bytes"
	"cmp"

	"github.com/miruvor/miruvor/internal/kv"
)

// PointCache caches the newest applied versions of recently used keys, so that a point
// read, or a put that needs the previous version, costs no seek in the engine. It
// belongs to one shard's replica and one goroutine. A nil PointCache caches nothing.
//
// It always agrees with the engine as of the next commit: Apply updates it, and until
// Committed it takes nothing from the engine, which doesn't have the batch yet.
//
// It caches long values only of keys that are read: a put needs the previous revisions,
// not the value. The rest of a version with a long value is cached when it is applied: in the
// engine it can't be read without the value. While it has an old generation, and so may lack room,
// it also leaves out unread values that would take more than the rest of their entry.
//
// It evicts by generations: keys that were not used while the younger half of its pool
// filled up go with the older one.
type PointCache struct {
	young, old map[string]*remembered
	pool       *CachePool
	// bytes is the size of young. member tells that the pool lists this cache.
	bytes               int
	member, uncommitted bool
	// through is the highest revision in the engine.
	through kv.Revision
	// ranges caches whole ranges; nil if there are none.
	ranges *rangeCache
	past   pastCounts
}

// remembered is a key's newest version; found is false if it never had one. read means
// that its value was read or, unless that is long, an earlier one.
type remembered struct {
	v           version
	found, read bool
}

// pointOverhead estimates a key's overhead beside its bytes.
const pointOverhead = 160

// longValueBytes is the length above which a value is cached only if the previous one
// was read.
const longValueBytes = 8 << 10

// NewPointCache returns an empty cache with a pool of its own: see CachePool.NewPointCache.
func NewPointCache(bounds CacheBounds, through kv.Revision) *PointCache {
	return NewCachePool(bounds).NewPointCache(through)
}

// Clear empties the cache after the state was replaced by one up to and including
// revision through.
func (r *PointCache) Clear(through kv.Revision) {
	r.grow(-r.bytes)
	r.young, r.old, r.past, r.through = nil, nil, pastCounts{}, through
	if r.ranges != nil {
		r.ranges.clear()
	}
}

// Len returns the number of cached keys.
func (r *PointCache) Len() int { return len(r.young) + len(r.old) }

// Committed is called after the commit of all writes up to and including through.
func (r *PointCache) Committed(through kv.Revision) { r.uncommitted, r.through = false, through }

// applied updates the cache for writes that were added to a batch.
func (r *PointCache) applied(rev kv.Revision, writes []Write) {
	if r == nil {
		return
	}
	r.uncommitted = true
	for i := range writes {
		w := &writes[i]
		v := inFlight(w, rev)
		if e := r.find(w.Key); e != nil {
			if own := r.replace(e, v); !own.bare {
				v = own // both caches share the value
			}
		} else if len(v.Value) > longValueBytes {
			r.learn(v, true, false)
		}
		if in := r.ranges.find(w.Key); in != nil {
			r.ranges.write(in, v)
		}
	}
}

// lookup returns the cached newest version of key if it is at or below at, and has its
// value if the caller needs it.
func (r *PointCache) lookup(
	key []byte, at kv.Revision, withValue bool,
) (v version, found, known bool) {
	if r == nil {
		return v, false, false
	}
	e := r.find(key)
	if e != nil && e.v.mod <= at && !(withValue && e.v.bare) {
		e.read = e.read || withValue
		return e.v, e.found, true
	}
	if r.ranges == nil {
		return v, false, false
	}
	v, found, known = r.ranges.lookup(key, at)
	return v, found, known && !(withValue && v.bare)
}

// peek returns a certain version of key, if it is cached. That does not count as a use.
func (r *PointCache) peek(key []byte, mod kv.Revision) (v version, known bool) {
	if r == nil {
		return v, false
	}
	e := cmp.Or(r.young[string(key)], r.old[string(key)])
	if e == nil || !e.found || e.v.mod != mod {
		return v, false
	}
	return e.v, true
}

// find returns the cached entry of key and moves it to the young generation.
func (r *PointCache) find(key []byte) *remembered {
	if e, ok := r.young[string(key)]; ok {
		return e
	}
	e, ok := r.old[string(key)]
	if ok {
		delete(r.old, string(key))
		r.add(e)
	}
	return e
}

// wants reports whether a read at a revision sees the newest version.
func (r *PointCache) wants(at kv.Revision) bool {
	return r != nil && !r.uncommitted && at >= r.through
}

// learn caches the engine's version of key, or that it has none. read means that its value
// was needed.
func (r *PointCache) learn(v version, found, read bool) {
	v = r.withOwnValue(v, read)
	v.key = bytes.Clone(v.key)
	r.forget(v.key)
	r.add(&remembered{v: v, found: found, read: read})
}

// replace caches a copy of a new version in a young entry, and returns the copy.
func (r *PointCache) replace(e *remembered, v version) version {
	read := e.read && len(v.Value) <= longValueBytes
	v = r.withOwnValue(v, e.read)
	v.key = e.v.key
	r.grow(len(v.Value) - len(e.v.Value))
	*e = remembered{v: v, found: true, read: read}
	r.pool.makeRoom(0)
	return v
}

// withOwnValue returns a version with a value that lasts, or with none if that is too long.
// read means that this value, or an earlier one, was read.
func (r *PointCache) withOwnValue(v version, read bool) version {
	unreadMax := longValueBytes
	if len(r.old) > 0 {
		unreadMax = pointOverhead
	}
	if n := len(v.Value); n > r.pool.valueBytesMax() || n > unreadMax && !read {
		v.Value, v.bare = nil, true
	}
	if !v.lasting {
		v.Value, v.lasting = bytes.Clone(v.Value), true
	}
	return v
}

func (r *PointCache) forget(key []byte) {
	if e, ok := r.young[string(key)]; ok {
		r.grow(-e.size())
		delete(r.young, string(key))
	}
	delete(r.old, string(key))
}

func (r *PointCache) add(e *remembered) {
	r.pool.makeRoom(e.size())
	if !r.member {
		r.member, r.pool.members = true, append(r.pool.members, r)
	}
	if r.young == nil {
		r.young = make(map[string]*remembered, len(r.old))
	}
	r.grow(e.size())
	r.young[string(e.v.key)] = e
}

// grow notes that the young generation has so many more bytes.
func (r *PointCache) grow(bytes int) {
	r.bytes += bytes
	r.pool.youngBytes += bytes
}

func (e *remembered) size() int { return len(e.v.key) + len(e.v.Value) + pointOverhead }
