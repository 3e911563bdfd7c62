package kv

import (
	"bytes"
	"cmp"
)

// Selection says which keys of a range a client will use: those that pass its filters, and of
// these the best by an order. A store may leave out the others, but need not. So the client
// still filters and sorts.
type Selection struct {
	// The filters are bounds of a key's revisions, inclusive; 0 is no bound.
	MinCreate, MaxCreate, MinMod, MaxMod Revision
	// SortBy and Descending are the order. Of keys that it finds equal the lower one is better.
	SortBy     SortTarget
	Descending bool
	// Best is how many keys are used; 0 is all that pass.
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

// Compare returns a negative number if a is better than b, and 0 only if they have the same key.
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
