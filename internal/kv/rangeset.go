package kv

import (
	"bytes"
	"slices"
	"sort"
)

// RangeSet is a set of keys, held as sorted, non-empty ranges that neither overlap nor touch.
type RangeSet []Range

// JoinRanges returns the union of the ranges. It overwrites list.
func JoinRanges(list []Range) RangeSet {
	list = slices.DeleteFunc(list, Range.Empty)
	slices.SortFunc(list, func(a, b Range) int { return bytes.Compare(a.Start, b.Start) })
	joined := list[:0]
	for _, r := range list {
		last := len(joined) - 1
		switch {
		case last < 0 || joined[last].End != nil && bytes.Compare(joined[last].End, r.Start) < 0:
			joined = append(joined, r)
		case !joined[last].ContainsRange(r):
			joined[last].End = r.End
		}
	}
	return joined
}

// from returns the ranges that end after a key.
func (s RangeSet) from(key []byte) RangeSet {
	return s[sort.Search(len(s), func(i int) bool {
		return s[i].End == nil || bytes.Compare(s[i].End, key) > 0
	}):]
}

// Contains reports whether key lies in s.
func (s RangeSet) Contains(key []byte) bool {
	s = s.from(key)
	return len(s) > 0 && bytes.Compare(s[0].Start, key) <= 0
}

// Overlaps reports whether some key lies both in s and in r.
func (s RangeSet) Overlaps(r Range) bool {
	s = s.from(r.Start)
	return len(s) > 0 && s[0].Overlaps(r)
}

// OverlapsSet reports whether some key lies in both. It leapfrogs through the two sets by
// binary search.
func (s RangeSet) OverlapsSet(other RangeSet) bool {
	for len(other) > 0 {
		if s = s.from(other[0].Start); len(s) > 0 && s[0].Overlaps(other[0]) {
			return true
		}
		s, other = other, s
	}
	return false
}

// Intersect returns the keys of s that lie in r.
func (s RangeSet) Intersect(r Range) (both RangeSet) {
	for _, own := range s.from(r.Start) {
		if own.Overlaps(r) {
			both = append(both, own.Intersect(r))
		}
	}
	return both
}
