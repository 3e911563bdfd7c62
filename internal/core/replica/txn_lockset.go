package replica

import (
	"iter"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// lockSet has the keys of a transaction in a form that is quick to compare with others. The
// end of a lease may lock tens of thousands.
type lockSet struct {
	all, written kv.RangeSet
	// rest caches the result of wide.
	rest *lockSet
}

// singleKeysMax is the size up to which a set is indexed key by key.
const singleKeysMax = 4 * cost.SliceSeeks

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
	return s.written.OverlapsSet(o.all) || o.written.OverlapsSet(s.all)
}

func (s *lockSet) isEmpty() bool { return len(s.all) == 0 && len(s.written) == 0 }

func (s *lockSet) isLarge() bool { return max(len(s.all), len(s.written)) > singleKeysMax }

// keys returns the single keys of s.all or s.written, none if the set is large.
func (s *lockSet) keys(of kv.RangeSet) iter.Seq[[]byte] {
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

// wide returns the part of the set that keys leaves out. Only conflicts may use the result.
func (s *lockSet) wide() *lockSet {
	if s.isLarge() {
		return s
	}
	if s.rest == nil {
		s.rest = &lockSet{all: withoutKeys(s.all), written: withoutKeys(s.written)}
	}
	return s.rest
}

// withoutKeys returns the ranges that are not single keys.
func withoutKeys(rs kv.RangeSet) (rest kv.RangeSet) {
	for _, r := range rs {
		if !r.IsPoint() {
			rest = append(rest, r)
		}
	}
	return rest
}
