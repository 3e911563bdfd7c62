package replica

import (
	"bytes"
	"sort"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// lockSet has the keys of a transaction in a form that is quick to compare with others. The
// end of a lease may lock tens of thousands.
type lockSet struct {
	all, written keyRanges
}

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

// keyRanges are ranges as kv.JoinRanges returns them.
type keyRanges []kv.Range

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
