package replica

import (
	"bytes"
	"iter"
	"sort"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// lockSet has the keys of a transaction in a form that is quick to compare with others. The
// end of a lease may lock tens of thousands.
type lockSet struct {
	all, written keyRanges
	// rest is the result of wide, once it was asked for.
	rest *lockSet
}

// singleKeysMax bounds the keys of a set that are looked up one by one.
const singleKeysMax = 4096

func newLockSet(locks []wire.Lock) *lockSet {
	var reads, writes []kv.Range
	for _, l := range locks {
		if l.Write {
			writes = append(writes, l.Range)
		} else {
			reads = append(reads, l.Range)
		}
	}
	return lockSetOf(reads, writes)
}

// lockSetOf takes over the slices.
func lockSetOf(reads, writes []kv.Range) *lockSet {
	written := kv.JoinRanges(writes)
	if len(reads) == 0 {
		return &lockSet{all: written, written: written}
	}
	return &lockSet{all: kv.JoinRanges(append(reads, written...)), written: written}
}

// conflicts reports whether one of two transactions writes a key of the other.
func (s *lockSet) conflicts(o *lockSet) bool {
	return s.written.overlap(o.all) || o.written.overlap(s.all)
}

func (s *lockSet) isEmpty() bool { return len(s.all) == 0 && len(s.written) == 0 }

func (s *lockSet) isLarge() bool { return max(len(s.all), len(s.written)) > singleKeysMax }

// keys returns the single keys of s.all or s.written, none if the set is large.
func (s *lockSet) keys(of keyRanges) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if s.isLarge() {
			return
		}
		for _, r := range of {
			if r.IsPoint() && !yield(r.Start) {
				return
			}
		}
	}
}

// wide returns the part of the set that keys leaves out. It is only good for conflicts.
func (s *lockSet) wide() *lockSet {
	if s.isLarge() {
		return s
	}
	if s.rest == nil {
		s.rest = &lockSet{all: s.all.withoutKeys(), written: s.written.withoutKeys()}
	}
	return s.rest
}

// keyRanges are ranges as kv.JoinRanges returns them.
type keyRanges []kv.Range

// withoutKeys returns the ranges that are not single keys.
func (rs keyRanges) withoutKeys() (rest keyRanges) {
	for _, r := range rs {
		if !r.IsPoint() {
			rest = append(rest, r)
		}
	}
	return rest
}

// from returns the ranges that end after a key.
func (rs keyRanges) from(key []byte) keyRanges {
	return rs[sort.Search(len(rs), func(i int) bool {
		return rs[i].End == nil || bytes.Compare(rs[i].End, key) > 0
	}):]
}

// overlapOne reports whether a key is both in rs and in r.
func (rs keyRanges) overlapOne(r kv.Range) bool {
	rs = rs.from(r.Start)
	return len(rs) > 0 && rs[0].Overlaps(r)
}

// overlap reports whether a key is in both. Each skips to where the other goes on.
func (rs keyRanges) overlap(others keyRanges) bool {
	for len(others) > 0 {
		if rs = rs.from(others[0].Start); len(rs) > 0 && rs[0].Overlaps(others[0]) {
			return true
		}
		rs, others = others, rs
	}
	return false
}
