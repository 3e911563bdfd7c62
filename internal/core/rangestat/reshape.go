package rangestat

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Before returns the keys of border's block that lie before it. Split needs their number. It
// reports false if the block is not counted.
func (x *Index) Before(border []byte) (keys kv.Range, counted bool) {
	p := x.find(border)
	return kv.Range{Start: []byte(x.at(p).start), End: border}, !x.isUncounted(p)
}

// Split moves the keys from border on, which is inside the range, to a new index that another
// goroutine may use. before is the number of live keys in Before(border), if that is counted.
func (x *Index) Split(border []byte, before int64) (upper *Index) {
	border = bytes.Clone(border)
	upper = New(x.bounds, kv.Range{Start: border, End: x.keys.End}, x.recent.through)
	if p := x.find(border); !x.isUncounted(p) {
		if start := x.at(p).start; start != string(border) {
			x.Cut([]byte(start), border, before)
		}
		upper.groups, upper.uncounted = x.takeFrom(x.find(border)), x.uncounted
		x.uncounted = false
	} else if x.at(p).start == string(border) {
		x.takeFrom(p)
		x.uncounted = false
	}
	x.keys.End, x.past = border, nil
	wide, gaps, recent := x.wide, x.gaps, x.recent
	for _, part := range []*Index{x, upper} {
		part.keep(wide, gaps, &recent)
	}
	return upper
}

// takeFrom removes and returns the blocks from p on. p is not the first one.
func (x *Index) takeFrom(p place) []group {
	taken := slices.Clone(x.groups[p.group:])
	if p.block == 0 {
		x.groups = slices.Delete(x.groups, p.group, len(x.groups))
		return taken
	}
	x.groups = slices.Delete(x.groups, p.group+1, len(x.groups))
	g := &x.groups[p.group]
	taken[0] = group{blocks: slices.Clone(g.blocks[p.block:])}
	for _, b := range taken[0].blocks {
		taken[0].keys += b.keys
	}
	g.blocks, g.keys = slices.Delete(g.blocks, p.block, len(g.blocks)), g.keys-taken[0].keys
	return taken
}

// keep sets the wide blocks, gaps and changes to those in the index's range.
func (x *Index) keep(wide []string, gaps []gap, recent *changes) {
	x.wide, x.gaps, x.recent = nil, nil, newChanges(x.bounds.ChangesMax, recent.through)
	for _, start := range wide {
		if x.keys.Contains([]byte(start)) {
			x.wide = append(x.wide, start)
		}
	}
	for _, g := range gaps {
		if g.Range = g.Intersect(x.keys); !g.Empty() {
			x.gaps = append(x.gaps, g)
		}
	}
	for _, r := range recent.runs {
		for i, c := range r.changes {
			if x.keys.Contains(r.key(i)) {
				x.recent.add(r.key(i), c.rev, int64(c.by))
			}
		}
	}
}

// Extend adds the keys up to a new end, which are not counted. The index does not know their
// creations and deletions up to and including the revision through.
func (x *Index) Extend(end []byte, through kv.Revision) {
	if !x.uncounted {
		last := &x.groups[len(x.groups)-1]
		last.blocks = append(last.blocks, block{start: string(x.keys.End)})
		x.divide(len(x.groups) - 1)
	}
	x.keys.End, x.uncounted = bytes.Clone(end), true
	x.recent = newChanges(x.bounds.ChangesMax, max(through, x.recent.through))
}

// Join adds the keys of the index that follows, and takes that over. It reports false, and does
// nothing, if some of x's own keys are not counted.
func (x *Index) Join(upper *Index) bool {
	if x.uncounted {
		return false
	}
	seam := len(x.groups) - 1
	x.keys.End, x.uncounted = upper.keys.End, upper.uncounted
	x.groups = append(x.groups, upper.groups...)
	x.joinGroups(seam)
	x.wide = append(x.wide, upper.wide...)
	x.gaps = append(x.gaps, upper.gaps...)
	x.boundGaps()
	x.recent.join(&upper.recent)
	return true
}

// Range returns the keys that the index is for.
func (x *Index) Range() kv.Range { return x.keys }

// IsOf reports whether the index is for exactly these keys.
func (x *Index) IsOf(r kv.Range) bool { return x.keys.ContainsRange(r) && r.ContainsRange(x.keys) }
