package mvcc

import (
	"bytes"
	"cmp"

	"github.com/miruvor/miruvor/internal/core/cost"
)

// PointCache caches the newest versions of recently used keys, so that a get, or a put that needs
// the previous version, costs no seek in the engine. It is write-through; Derived owns it.
//
// It approximates LRU with two generations. When the young generations of a pool fill half of it,
// the old ones are dropped. A hit moves a key to the young generation.
//
// A put needs the previous revisions, but not the value. So all but the shortest values are cached
// only for keys that are read.
type PointCache struct {
	// A key is in at most one of them.
	young, old pointTable
	pool       *CachePool
	// bytes is the size of young. member is true if the pool lists this cache.
	bytes  int
	member bool
}

// pointOverhead estimates a key's overhead beside its bytes.
const pointOverhead = 112

func (c *PointCache) clear() {
	c.grow(-c.bytes)
	c.young, c.old = pointTable{}, pointTable{}
}

func (c *PointCache) len() int { return c.young.len() + c.old.len() }

// write updates a cached key.
func (c *PointCache) write(v version) {
	isLong := len(v.Value) > cost.LongValueBytes
	if e := c.find(v.key); e != nil {
		c.set(e, v, true, e.read, e.read && !isLong)
	} else if isLong {
		c.learn(v, true, false) // the engine can't read its revisions without the value
	}
}

// forget drops a key that the range cache has taken over. A table frees its memory only as a whole,
// so one that has lost most of its keys goes too. That at most doubles the misses that filled it.
func (c *PointCache) forget(key []byte) {
	if c.len() == 0 {
		return
	}
	hash := hashOf(key)
	if _, ok := c.young.take(hash, key); ok && c.young.isSparse() {
		c.grow(-c.bytes)
		c.young = pointTable{}
	}
	if _, ok := c.old.take(hash, key); ok && c.old.isSparse() {
		c.old = pointTable{}
	}
}

// find returns the cached entry of key and moves it to the young generation.
func (c *PointCache) find(key []byte) *pointEntry {
	if c.len() == 0 {
		return nil
	}
	hash := hashOf(key)
	if e := c.young.get(hash, key); e != nil {
		return e
	}
	if e, ok := c.old.take(hash, key); ok {
		return c.add(hash, key, e)
	}
	return nil
}

// peek is find, but does not count as a use.
func (c *PointCache) peek(key []byte) *pointEntry {
	hash := hashOf(key)
	return cmp.Or(c.young.get(hash, key), c.old.get(hash, key))
}

// learn caches the engine's version of key, or that it has none. read means that its value
// was needed.
func (c *PointCache) learn(v version, found, read bool) {
	e := c.find(v.key)
	if e == nil {
		e = c.add(hashOf(v.key), v.key, pointEntry{})
	}
	c.set(e, v, found, read, read)
}

// set gives a young entry a version. wasRead means that this value, or an earlier one, was read.
func (c *PointCache) set(e *pointEntry, v version, found, wasRead, read bool) {
	if n := len(v.Value); n > c.pool.valueBytesMax() || n > unreadValueBytesMax && !wasRead {
		v.Value, v.bare = nil, true
	}
	if !v.lasting {
		v.Value = bytes.Clone(v.Value)
	}
	c.grow(len(v.Value) - len(e.Value))
	e.Version, e.mod, e.bare, e.found, e.read = v.Version, v.mod, v.bare, found, read
	c.pool.makeRoom(0)
}

// unreadValueBytesMax is the longest value that is cached although nobody has read it.
const unreadValueBytesMax = 160

func (c *PointCache) add(hash uint32, key []byte, e pointEntry) *pointEntry {
	size := len(key) + len(e.Value) + pointOverhead
	c.pool.makeRoom(size)
	if !c.member {
		c.member, c.pool.members = true, append(c.pool.members, c)
	}
	c.grow(size)
	return c.young.add(hash, key, e)
}

// grow notes that the young generation has so many more bytes.
func (c *PointCache) grow(bytes int) {
	c.bytes += bytes
	c.pool.youngBytes += bytes
}
