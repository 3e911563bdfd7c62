package mvcc

import (
	"bytes"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
)

// filling is a range whose keys are being read from the engine, for the cache of ranges.
type filling struct {
	ranges  *rangeCache
	keys    kv.Range
	reverse bool
	// found has the newest versions of its live keys. since is the revision of the last
	// deletion among the others.
	found []*cachedVersion
	since kv.Revision
	// bytes is the size of found, up to bytesMax.
	bytes, bytesMax int
	// last is the last key that was added. full means that no more are.
	last []byte
	full bool
}

// admit is the admission rule for a read of uncached keys. A read may fill the free room. One in
// missesPerEviction, at random, may also evict. If all did, scattered reads and lists larger than
// the cache would always pay for filling it, and never hit. It returns nil if the read has no room
// for another range.
func (l *rangeCache) admit(keys kv.Range, reverse bool) *filling {
	p := l.pool
	room := p.roomForLists()
	switch {
	case p.random.Uint64()%missesPerEviction == 0:
		room = max(room, min(p.bounds.RangeBytesMax/evictedPart, evictedBytesMax), p.rangeBytes())
	case l.ranges.Len() >= rangesMax-rangesEvicted && !l.continues(keys, reverse):
		return nil
	}
	return &filling{ranges: l, keys: keys, reverse: reverse, bytesMax: room}
}

// continues reports whether a read of keys that are in no range begins at the border of one.
func (l *rangeCache) continues(keys kv.Range, reverse bool) bool {
	if reverse {
		return keys.End != nil && l.find(keys.End) != nil
	}
	lower := l.below(keys.Start, false)
	return lower != nil && bytes.Equal(lower.End, keys.Start)
}

// add takes the newest version of the next key. It copies the value unless it is long;
// v then shares the copy. A deleted key takes no room.
func (f *filling) add(v *version) {
	if v.Tombstone {
		if !f.full {
			f.last, f.since = append(f.last[:0], v.key...), max(f.since, v.mod)
		}
		return
	}
	size := v.cachedSize()
	if f.full = f.full || f.bytes+size > f.bytesMax; f.full {
		return
	}
	n := &cachedVersion{version: *v}
	n.keep()
	if !n.bare {
		v.Value, v.lasting = n.Value, true
	}
	f.last, f.found, f.bytes = append(f.last[:0], v.key...), append(f.found, n), f.bytes+size
}

// close adds the part that was read to the ranges in memory, as far as it has room. all means
// that none is left to read.
func (f *filling) close(all bool) {
	keys, some := f.added(all)
	if !some {
		return
	}
	l := f.ranges
	if f.bytes > 0 {
		l.pool.evictRanges(l.pool.spareBytes() + f.bytes)
	}
	var near btree.PathHint
	for _, v := range f.found {
		l.keys.SetHint(v, &near)
	}
	l.grow(f.bytes)
	l.include(&cachedRange{Range: keys, since: f.since, bytes: f.bytes})
	l.pool.evictRanges(0)
}

// added returns the range of which all keys were added, if there is one.
func (f *filling) added(all bool) (keys kv.Range, some bool) {
	switch {
	case all && !f.full:
		return f.keys, true
	case f.reverse:
		return kv.Range{Start: f.last, End: f.keys.End}, f.last != nil
	}
	return kv.Range{Start: f.keys.Start, End: append(f.last, 0)}, f.last != nil
}
