package mvcc

import (
	"bytes"

	"github.com/miruvor/miruvor/internal/core/cost"
)

// PointCache caches the newest versions of recently used keys, so that a get, or a put that needs
// the previous version, costs no seek in the engine. It is write-through; Derived owns it.
//
// It approximates LRU with two generations. When the young generations of a pool fill half of it,
// the old ones are dropped. A hit moves a key to the young generation.
//
// A put needs the previous revisions, but not the value. So long values are cached only for keys
// that are read, and so are all but the shortest once there is an old generation.
type PointCache struct {
	young, old map[string]*pointEntry
	pool       *CachePool
	// bytes is the size of young. member is true if the pool lists this cache.
	bytes  int
	member bool
}

// pointEntry is a key's newest version; found is false if it never had one. read means
// that its value was read or, unless that is long, an earlier one.
type pointEntry struct {
	v           version
	found, read bool
}

// pointOverhead estimates a key's overhead beside its bytes.
const pointOverhead = 160

func (c *PointCache) clear() {
	c.grow(-c.bytes)
	c.young, c.old = nil, nil
}

func (c *PointCache) len() int { return len(c.young) + len(c.old) }

// write updates a cached key. It returns v, with the cached value if there is one, to share it.
func (c *PointCache) write(v version) version {
	if e := c.find(v.key); e != nil {
		if own := c.replace(e, v); !own.bare {
			return own
		}
	} else if len(v.Value) > cost.LongValueBytes {
		c.learn(v, true, false) // the engine can't read its revisions without the value
	}
	return v
}

// find returns the cached entry of key and moves it to the young generation.
func (c *PointCache) find(key []byte) *pointEntry {
	if e, ok := c.young[string(key)]; ok {
		return e
	}
	e, ok := c.old[string(key)]
	if ok {
		delete(c.old, string(key))
		c.add(e)
	}
	return e
}

// learn caches the engine's version of key, or that it has none. read means that its value
// was needed.
func (c *PointCache) learn(v version, found, read bool) {
	v = c.withOwnValue(v, read)
	v.key = bytes.Clone(v.key)
	c.forget(v.key)
	c.add(&pointEntry{v: v, found: found, read: read})
}

// replace caches a copy of a new version in a young entry, and returns the copy.
func (c *PointCache) replace(e *pointEntry, v version) version {
	read := e.read && len(v.Value) <= cost.LongValueBytes
	v = c.withOwnValue(v, e.read)
	v.key = e.v.key
	c.grow(len(v.Value) - len(e.v.Value))
	*e = pointEntry{v: v, found: true, read: read}
	c.pool.makeRoom(0)
	return v
}

// withOwnValue returns a version with a value that lasts, or with none if that is too long.
// read means that this value, or an earlier one, was read.
func (c *PointCache) withOwnValue(v version, read bool) version {
	unreadMax := cost.LongValueBytes
	if len(c.old) > 0 {
		unreadMax = pointOverhead
	}
	if n := len(v.Value); n > c.pool.valueBytesMax() || n > unreadMax && !read {
		v.Value, v.bare = nil, true
	}
	if !v.lasting {
		v.Value, v.lasting = bytes.Clone(v.Value), true
	}
	return v
}

func (c *PointCache) forget(key []byte) {
	if e, ok := c.young[string(key)]; ok {
		c.grow(-e.size())
		delete(c.young, string(key))
	}
	delete(c.old, string(key))
}

func (c *PointCache) add(e *pointEntry) {
	c.pool.makeRoom(e.size())
	if !c.member {
		c.member, c.pool.members = true, append(c.pool.members, c)
	}
	if c.young == nil {
		c.young = make(map[string]*pointEntry, len(c.old))
	}
	c.grow(e.size())
	c.young[string(e.v.key)] = e
}

// grow notes that the young generation has so many more bytes.
func (c *PointCache) grow(bytes int) {
	c.bytes += bytes
	c.pool.youngBytes += bytes
}

func (e *pointEntry) size() int { return len(e.v.key) + len(e.v.Value) + pointOverhead }
