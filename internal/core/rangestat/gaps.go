package rangestat

import (
	"bytes"
	"slices"
	"sort"

	"github.com/miruvor/miruvor/internal/kv"
)

// gapsMax bounds the gaps. At twice as many, those that touch are joined. If more are left,
// as when keys are created where many were deleted, all are forgotten, and later reads find them
// again.
const gapsMax = 256

// gap is a range without a live key since a revision, but with many deleted ones, which
// are stored until they are compacted. Gaps are in key order, and do not overlap.
type gap struct {
	kv.Range
	since kv.Revision
}

// GapKeys returns the number of deleted keys from which on a range is worth a call of
// NoteGap; 0 is never.
func (x *Index) GapKeys() int { return x.bounds.GapKeys }

// NoteGap records that no key of a range was live at a revision, so that WithoutGaps
// leaves it out. That is not so from the first to the last key that was created since.
func (x *Index) NoteGap(r kv.Range, at kv.Revision) {
	if at < x.recent.through {
		return
	}
	if first, last := x.recent.created(at, r); first != nil {
		x.addGap(kv.Range{Start: r.Start, End: first}, at)
		r.Start = kv.PointRange(last).End
	}
	x.addGap(r, at)
	x.boundGaps()
}

// addGap adds a gap. Where there is one already, the earlier revision counts: reads a little in
// the past need it.
func (x *Index) addGap(r kv.Range, since kv.Revision) {
	if r.Empty() {
		return
	}
	r = kv.Range{Start: bytes.Clone(r.Start), End: bytes.Clone(r.End)}
	low, high := x.gapsIn(r)
	var pieces []gap
	add := func(keys kv.Range, since kv.Revision) {
		if !keys.Empty() {
			pieces = append(pieces, gap{keys, since})
		}
	}
	for _, g := range x.gaps[low:high] {
		add(before(g.Range, r), g.since)
		add(before(r, g.Range), since)
		add(g.Intersect(r), min(g.since, since))
		add(after(g.Range, r), g.since)
		r = after(r, g.Range)
	}
	add(r, since)
	pieces = joined(pieces, func(a, b gap) bool { return a.since == b.since })
	x.gaps = slices.Replace(x.gaps, low, high, pieces...)
}

// before returns the keys of r below other, after those above it.
func before(r, other kv.Range) kv.Range {
	if len(other.Start) == 0 {
		return kv.Range{End: []byte{}}
	}
	return r.Intersect(kv.Range{End: other.Start})
}

func after(r, other kv.Range) kv.Range {
	if other.End == nil {
		return kv.Range{End: []byte{}}
	}
	return r.Intersect(kv.Range{Start: other.End})
}

// joined joins the gaps that touch and may be joined, in place.
func joined(gaps []gap, may func(a, b gap) bool) []gap {
	all := gaps[:0]
	for _, g := range gaps {
		if n := len(all) - 1; n >= 0 && bytes.Equal(all[n].End, g.Start) && may(all[n], g) {
			all[n].End, all[n].since = g.End, max(all[n].since, g.since)
		} else {
			all = append(all, g)
		}
	}
	return all
}

// WithoutGaps returns the parts of a range without the gaps at a revision. parts are
// ascending. usable returns what may be left out of a gap, ascending too.
func (x *Index) WithoutGaps(
	parts []kv.Range, at kv.Revision, usable func(kv.Range) []kv.Range,
) []kv.Range {
	if x == nil || len(x.gaps) == 0 {
		return parts
	}
	var left []kv.Range
	for _, part := range parts {
		var skipped []kv.Range
		low, high := x.gapsIn(part)
		for _, g := range x.gaps[low:high] {
			if at >= g.since {
				skipped = append(skipped, usable(g.Intersect(part))...)
			}
		}
		for _, g := range skipped {
			left, part = append(left, before(part, g)), after(part, g)
		}
		left = append(left, part)
	}
	return slices.DeleteFunc(left, kv.Range.Empty)
}

// gapsIn returns the indexes of the gaps that overlap a range: from low up to high.
func (x *Index) gapsIn(r kv.Range) (low, high int) {
	low = sort.Search(len(x.gaps), func(i int) bool {
		return x.gaps[i].End == nil || bytes.Compare(x.gaps[i].End, r.Start) > 0
	})
	high = low + sort.Search(len(x.gaps)-low, func(i int) bool {
		return r.End != nil && bytes.Compare(x.gaps[low+i].Start, r.End) >= 0
	})
	return low, high
}

// splitGap removes a created key from its gap.
func (x *Index) splitGap(key []byte) {
	if len(x.gaps) == 0 {
		return
	}
	point := kv.PointRange(bytes.Clone(key))
	low, high := x.gapsIn(point)
	if low == high {
		return
	}
	g := x.gaps[low]
	halves := []gap{
		{kv.Range{Start: g.Start, End: point.Start}, g.since}, // it may be empty
		{kv.Range{Start: point.End, End: g.End}, g.since},
	}
	halves = slices.DeleteFunc(halves, func(g gap) bool { return g.Empty() })
	x.gaps = slices.Replace(x.gaps, low, high, halves...)
	x.boundGaps()
}

func (x *Index) boundGaps() {
	if len(x.gaps) <= 2*gapsMax {
		return
	}
	if x.gaps = joined(x.gaps, func(_, _ gap) bool { return true }); len(x.gaps) > gapsMax {
		x.gaps = nil
	}
}

// created returns the lowest and the highest key of a range that were created after a revision,
// nil if there is none.
func (c *changes) created(since kv.Revision, keys kv.Range) (first, last []byte) {
	for _, r := range c.runs {
		for i := 0; r.highest > since && i < len(r.changes); i++ {
			key := r.key(i)
			if ch := &r.changes[i]; ch.by < 0 || ch.rev <= since || !keys.Contains(key) {
				continue
			}
			if first == nil || bytes.Compare(key, first) < 0 {
				first = key
			}
			if bytes.Compare(key, last) > 0 {
				last = key
			}
		}
	}
	return first, last
}
