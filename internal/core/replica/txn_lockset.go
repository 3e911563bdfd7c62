package replica

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// lockSet has the keys of a transaction in a form that is quick to compare with others. The
// end of a lease may lock tens of thousands.
type lockSet struct{ all, written kv.RangeSet }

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
