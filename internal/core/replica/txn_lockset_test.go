package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// randomLocks has single keys, and ranges that may be empty or without an end.
func randomLocks(rng *rand.Rand) []wire.Lock {
	locks := make([]wire.Lock, rng.IntN(6))
	for i := range locks {
		start := byte(rng.IntN(40))
		r := kv.Range{Start: []byte{start}, End: []byte{start + byte(rng.IntN(6))}}
		switch rng.IntN(20) {
		case 0:
			r.Start = nil
		case 1:
			r.End = nil
		case 2, 3, 4, 5, 6, 7:
			r = kv.PointRange(r.Start)
		}
		locks[i] = wire.Lock{Range: r, Write: rng.IntN(2) == 0}
	}
	return locks
}

func TestLockSetsConflictAsTheirLocksDo(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		as, bs := randomLocks(rng), randomLocks(rng)
		set, want := newLockSet(as), false
		for _, b := range bs {
			written := slices.ContainsFunc(as, func(a wire.Lock) bool {
				want = want || b.Write && a.Overlaps(b.Range)
				return a.Write && a.Overlaps(b.Range)
			})
			if set.written.Overlaps(b.Range) != written {
				t.Fatalf("%v writes in %v: %v", as, b, !written)
			}
			want = want || written
		}
		if got := set.conflicts(newLockSet(bs)); got != want {
			t.Fatalf("%v and %v conflict: %v", as, bs, got)
		}
	}
}

// Lock by lock, this would take an hour.
func TestLargeLockSets(t *testing.T) {
	var locks [2][]wire.Lock
	for i := range 600_000 {
		key := fmt.Appendf(nil, "%06d", i)
		locks[i%2] = append(locks[i%2], wire.Lock{Range: kv.PointRange(key), Write: true})
	}
	if newLockSet(locks[0]).conflicts(newLockSet(locks[1])) {
		t.Error("even keys conflict with odd ones")
	}
}
