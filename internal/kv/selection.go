package kv

import (
	"bytes"
	"cmp"
	"slices"
)

// Selection pushes a client's filters and top-k down to the store. It is only a hint: the
// store may return other keys too, so the client still filters and sorts.
type Selection struct {
	// The filters are bounds of a key's revisions, inclusive; 0 is no bound.
	MinCreate, MaxCreate, MinMod, MaxMod Revision
	// SortBy and Descending define the order. Ties go to the lower key.
	SortBy     SortTarget
	Descending bool
	// Best is the k of top-k; 0 means all keys that pass.
	Best int
}

// SortTarget is the property by which a Selection orders keys.
type SortTarget uint8

// The targets of a sort, with etcd's numbers.
const (
	SortByKey SortTarget = iota
	SortByVersion
	SortByCreate
	SortByMod
	SortByValue
)

// Passes reports whether a pair passes the filters.
func (s *Selection) Passes(p *KeyValue) bool {
	return within(p.CreateRevision, s.MinCreate, s.MaxCreate) &&
		within(p.ModRevision, s.MinMod, s.MaxMod)
}

func within(rev, low, high Revision) bool {
	return (low == 0 || rev >= low) && (high == 0 || rev <= high)
}

// Compare returns a negative number if a sorts before b, and 0 only if they have the same key.
func (s *Selection) Compare(a, b *KeyValue) int {
	sign := s.SortBy.Compare(a, b)
	switch {
	case sign == 0:
		return bytes.Compare(a.Key, b.Key)
	case s.Descending:
		return -sign
	}
	return sign
}

// Compare compares the property of two pairs, as cmp.Compare does.
func (t SortTarget) Compare(a, b *KeyValue) int {
	switch t {
	case SortByVersion:
		return cmp.Compare(a.Version, b.Version)
	case SortByCreate:
		return cmp.Compare(a.CreateRevision, b.CreateRevision)
	case SortByMod:
		return cmp.Compare(a.ModRevision, b.ModRevision)
	case SortByValue:
		return bytes.Compare(a.Value, b.Value)
	}
	return bytes.Compare(a.Key, b.Key)
}

// Selector applies a Selection to keys that come in batches, so that the caller need not keep all.
type Selector struct {
	Selection
	// Unknown, if set, reports whether a revision only stands in for the real one. A key that was
	// modified there is always kept, and displaces no other.
	Unknown func(Revision) bool
	// worst is the last of the best keys, once Prune has seen more than Best.
	worst *KeyValue
}

func (s *Selector) isUnknown(p *KeyValue) bool {
	return s.Unknown != nil && s.Unknown(p.ModRevision)
}

// Excludes reports whether a pair is known to be of no use. hasValue is false if the caller has
// not read its value yet.
func (s *Selector) Excludes(p *KeyValue, hasValue bool) bool {
	ranks := s.worst != nil && (hasValue || s.SortBy != SortByValue)
	return !s.isUnknown(p) && (!s.Passes(p) || ranks && s.Compare(p, s.worst) > 0)
}

// Prune deletes all but the best pairs, in place. The others keep their order.
func (s *Selector) Prune(pairs []KeyValue) []KeyValue {
	var ranked []*KeyValue
	for i := range pairs {
		if p := &pairs[i]; s.Best > 0 && !s.isUnknown(p) && !s.Excludes(p, true) {
			ranked = append(ranked, p)
		}
	}
	if len(ranked) > s.Best {
		slices.SortFunc(ranked, s.Compare)
		s.worst = new(*ranked[s.Best-1])
	}
	return slices.DeleteFunc(pairs, func(p KeyValue) bool { return s.Excludes(&p, true) })
}
