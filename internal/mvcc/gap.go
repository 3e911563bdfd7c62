package mvcc

import (
	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
)

// gap is a range whose keys are being read from the engine, for the cache of ranges.
type gap struct {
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

func newGap(l *listed, keys kv.Range, reverse bool) *gap {
	edge := keys.Start
	if reverse {
		edge = keys.End
	}
	return &gap{listed: l, keys: keys, reverse: reverse, full: !l.hasPlace(edge)}
}

// add takes the newest version of the next key. It copies the value unless it is long;
// v then shares the copy. A deleted key takes no room.
func (g *gap) add(v *version) {
	pool := g.listed.pool
	if size := len(v.key) + len(v.Value) + listedOverhead; g.full ||
		!v.Tombstone && g.bytes+size > pool.listedRoom() {
		g.full = true
		pool.missed += size
		return
	}
	g.last = append(g.last[:0], v.key...)
	if v.Tombstone {
		g.since = max(g.since, v.mod)
		g.old++
		return
	}
	g.old += v.Count - 1
	n := &listedVersion{version: *v}
	n.keep()
	if !n.bare {
		v.Value, v.lasting = n.Value, true
	}
	g.bytes += n.size()
	g.found = append(g.found, n)
}

// close adds the part that was read to the ranges in memory. all means that this is the whole gap.
func (g *gap) close(all bool) {
	l := g.listed
	if l.pool.isListingInVain() {
		l.pool.clearListed()
	}
	r := g.keys
	switch {
	case g.reverse && g.old < l.pool.bounds.DescendingOldMin:
		return
	case all && !g.full:
	case g.last == nil:
		return
	case g.reverse:
		r.Start = g.last
	default:
		r.End = append(g.last, 0)
	}
	if !l.include(r) {
		l.pool.missed += g.bytes
		return
	}
	var near btree.PathHint
	for _, v := range g.found {
		l.keys.SetHint(v, &near)
	}
	l.grow(g.bytes)
	l.since = max(l.since, g.since)
}
