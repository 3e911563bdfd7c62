package rangestat

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func gapKey(i int) []byte { return fmt.Appendf(nil, "%04d", i) }

// isSkipped reports whether a read at a revision leaves out a key.
func isSkipped(x *Index, key int, at kv.Revision) bool {
	left := x.WithoutGaps([]kv.Range{{}}, at, func(r kv.Range) []kv.Range { return []kv.Range{r} })
	return !slices.ContainsFunc(left, func(r kv.Range) bool { return r.Contains(gapKey(key)) })
}

// A key is skipped from the earliest revision on that any note has told for it.
func TestGapsAgainstBruteForce(t *testing.T) {
	const keys, never = 20, kv.Revision(10)
	for seed := range uint64(200) {
		rng, x := rand.New(rand.NewPCG(seed, 0)), New(DefaultBounds(), kv.Range{}, 1)
		since := slices.Repeat([]kv.Revision{never}, keys)
		for range 8 {
			low, high, at := rng.IntN(keys), 1+rng.IntN(keys), 2+kv.Revision(rng.IntN(6))
			r := kv.Range{Start: gapKey(low), End: gapKey(high)}
			if low == 0 {
				r.Start = nil
			}
			if high == keys {
				r.End = nil
			}
			x.NoteGap(r, at)
			for key := range keys {
				if r.Contains(gapKey(key)) {
					since[key] = min(since[key], at)
				}
				if isSkipped(x, key, since[key]) != (since[key] != never) ||
					isSkipped(x, key, since[key]-1) {
					t.Fatalf("seed %d: key %d, gone since %v: %v", seed, key, since[key], x.gaps)
				}
			}
		}
	}
}

// A read a little in the past notes its gap, but not for the keys that were created since.
func TestGapEndsAtCreatedKeys(t *testing.T) {
	x := New(DefaultBounds(), kv.Range{}, 1)
	for i, key := range []int{1, 7, 5} {
		x.Created(gapKey(key), kv.Revision(2+i))
	}
	x.NoteGap(kv.Range{}, 2)
	for key, want := range map[int]bool{1: true, 4: true, 5: false, 7: false, 8: true} {
		if isSkipped(x, key, 4) != want {
			t.Errorf("key %d is skipped: %v", key, !want)
		}
	}
}

// The gaps at the head of a queue are many, but they touch.
func TestGapsOfQueueAreKept(t *testing.T) {
	x := New(DefaultBounds(), kv.Range{}, 1)
	for i := range 3 * gapsMax {
		x.NoteGap(kv.Range{Start: gapKey(i), End: gapKey(i + 1)}, kv.Revision(2+i))
	}
	if len(x.gaps) > 2*gapsMax || !isSkipped(x, 0, 3*gapsMax) || isSkipped(x, gapsMax, 2) {
		t.Errorf("the gaps are %v", x.gaps)
	}
}
