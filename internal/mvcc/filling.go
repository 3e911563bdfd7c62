package mvcc

import (
	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
)

// filling is a range whose keys are being read from the engine, for the cache of ranges.
type filling struct {
	listed  *listed
	keys    kv.Range
	reverse bool
	// found has the newest versions of its live keys. since is the revision of the last
	// deletion among the others.
	found []*listedVersion
	bytes int
	since kv.Revision
	// last is the last key that was read. full means that no more are added.
	last []byte
	full bool
	// old counts the deleted keys, and the versions that the others have had before.
	old int64
}

func newFilling(l *listed, keys kv.Range, reverse bool) *filling {
	edge := keys.Start
	if reverse {
		edge = keys.End
	}
	return &filling{listed: l, keys: keys, reverse: reverse, full: !l.hasPlace(edge)}
}

// add takes the newest version of the next key. It copies the value unless it is long;
// v then shares the copy. A deleted key takes no room.
func (f *filling) add(v *version) {
	pool := f.listed.pool
	if size := len(v.key) + len(v.Value) + listedOverhead; f.full ||
		!v.Tombstone && f.bytes+size > pool.listedRoom() {
		f.full = true
		pool.missed += size
		return
	}
	f.last = append(f.last[:0], v.key...)
	if v.Tombstone {
		f.since = max(f.since, v.mod)
		f.old++
		return
	}
	f.old += v.Count - 1
	n := &listedVersion{version: *v}
	n.keep()
	if !n.bare {
		v.Value, v.lasting = n.Value, true
	}
	f.bytes += n.size()
	f.found = append(f.found, n)
}

// close adds the part that was read to the ranges in memory. all means that none is left.
func (f *filling) close(all bool) {
	l := f.listed
	if l.pool.isListingInVain() {
		l.pool.clearListed()
	}
	r := f.keys
	switch {
	case f.reverse && f.old < l.pool.bounds.DescendingOldMin:
		return
	case all && !f.full:
	case f.last == nil:
		return
	case f.reverse:
		r.Start = f.last
	default:
		r.End = append(f.last, 0)
	}
	if !l.include(r) {
		l.pool.missed += f.bytes
		return
	}
	var near btree.PathHint
	for _, v := range f.found {
		l.keys.SetHint(v, &near)
	}
	l.grow(f.bytes)
	l.since = max(l.since, f.since)
}
