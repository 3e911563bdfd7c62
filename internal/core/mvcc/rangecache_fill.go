package mvcc

import (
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
	// bytes is the size of found, and missed that of the keys after it, which had no room.
	bytes, missed int
	// last is the last key that was added. full means that no more are.
	last []byte
	full bool
	// old counts the deleted keys, and the versions that the others have had before.
	old int64
}

// add takes the newest version of the next key. It copies the value unless it is long;
// v then shares the copy. A deleted key takes no room.
func (f *filling) add(v *version) {
	if v.Tombstone {
		if f.old++; !f.full {
			f.last, f.since = append(f.last[:0], v.key...), max(f.since, v.mod)
		}
		return
	}
	f.old += v.Count - 1
	size := v.cachedSize()
	if f.full = f.full || f.bytes+size > f.ranges.pool.roomForLists(); f.full {
		f.missed += size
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
	l := f.ranges
	if f.reverse && f.old < l.pool.bounds.DescendingOldMin {
		return
	}
	if keys, some := f.added(all); some {
		var near btree.PathHint
		for _, v := range f.found {
			l.keys.SetHint(v, &near)
		}
		l.grow(f.bytes)
		l.include(&cachedRange{Range: keys, since: f.since, bytes: f.bytes})
		l.pool.evictRanges(0)
	}
	if f.missed > 0 {
		l.pool.noteMiss(f.missed)
	}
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
