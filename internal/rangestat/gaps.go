package rangestat

import (
	"bytes"
	"slices"
	"sort"

	"github.com/miruvor/miruvor/internal/kv"
)

// gapsMax is the maximum number of gaps. Beyond it, if keys are created again where
// many were deleted, all gaps are forgotten, and later reads find them again.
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
// leaves it out. It does nothing if a key may have been created since.
func (x *Index) NoteGap(r kv.Range, at kv.Revision) {
	if r.Empty() || at < x.recent.through || x.recent.hasCreated(at, r) {
		return
	}
	low, high := x.gapsIn(r)
	for _, g := range x.gaps[low:high] {
		at = max(at, g.since)
		if bytes.Compare(g.Start, r.Start) < 0 {
			r.Start = g.Start
		}
		if r.End != nil && (g.End == nil || bytes.Compare(g.End, r.End) > 0) {
			r.End = g.End
		}
	}
	whole := gap{kv.Range{Start: bytes.Clone(r.Start), End: bytes.Clone(r.End)}, at}
	x.gaps = slices.Replace(x.gaps, low, high, whole)
	x.boundGaps()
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
			if len(g.Start) > 0 {
				left = append(left, part.Intersect(kv.Range{End: g.Start}))
			}
			if part.Start = g.End; g.End == nil {
				part.End = []byte{} // the gap has no end
			}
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
	if len(x.gaps) > gapsMax {
		x.gaps = nil
	}
}

// hasCreated reports whether a key of a range was created after a revision.
func (c *changes) hasCreated(after kv.Revision, keys kv.Range) bool {
	return slices.ContainsFunc(c.runs, func(r *run) bool {
		return r.highest > after && r.hasCreated(after, keys)
	})
}

func (r *run) hasCreated(after kv.Revision, keys kv.Range) bool {
	for i := range r.changes {
		if c := &r.changes[i]; c.by > 0 && c.rev > after && keys.Contains(r.key(i)) {
			return true
		}
	}
	return false
}
