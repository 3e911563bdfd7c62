package mvcc

import (
	"iter"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// KeySet is an ordered set of keys. A nil KeySet is empty and can't grow.
type KeySet struct{ keys btree.Set[string] }

// Add adds a key, which it copies.
func (s *KeySet) Add(key []byte) { s.keys.Insert(string(key)) }

// Has reports whether key is in the set.
func (s *KeySet) Has(key []byte) bool { return s != nil && s.keys.Contains(string(key)) }

// Len returns the number of keys.
func (s *KeySet) Len() int {
	if s == nil {
		return 0
	}
	return s.keys.Len()
}

// within yields the keys in r, ascending.
func (s *KeySet) within(r kv.Range) iter.Seq[string] {
	return func(yield func(string) bool) {
		if s.Len() == 0 || r.Empty() {
			return
		}
		s.keys.Ascend(string(r.Start), func(key string) bool {
			return r.Contains([]byte(key)) && yield(key)
		})
	}
}

// KeysWritten returns the keys in a range that were written above a revision, including
// deleted ones.
func KeysWritten(
	r engine.Reader, shard kv.ShardID, keys kv.Range, above kv.Revision,
) (*KeySet, error) {
	written := new(KeySet)
	for entry, err := range historyEntries(r, shard, above+1, 0) {
		if err != nil {
			return nil, err
		}
		if keys.Contains(entry.key) {
			written.Add(entry.key)
		}
	}
	return written, nil
}

// Gaps yields the parts of a range between the keys of the set, ascending.
func (s *KeySet) Gaps(r kv.Range) iter.Seq[kv.Range] {
	return func(yield func(kv.Range) bool) {
		for key := range s.within(r) {
			point := kv.PointRange([]byte(key))
			before := kv.Range{Start: r.Start, End: point.Start}
			if !before.Empty() && !yield(before) {
				return
			}
			r.Start = point.End
		}
		if !r.Empty() {
			yield(r)
		}
	}
}
