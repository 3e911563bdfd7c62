package rangestat

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

func numbered(n int) []byte { return fmt.Appendf(nil, "%07d", n) }

// A load is what the i-th request of all asks for.
type load func(rng *rand.Rand, i int) (keys kv.Range, write bool)

// measure runs windows of a second with 4,000 requests each, and returns the last.
func measure(t *Traffic, ask load, windows int, busy int64) (last kv.Traffic) {
	rng := rand.New(rand.NewPCG(1, 2))
	for w := range windows {
		for i := range 4000 {
			keys, write := ask(rng, w*4000+i)
			t.Note(write, 1, func() kv.Range { return keys })
		}
		last = t.Measure(time.Second, busy, false)
	}
	return last
}

func evenPuts(rng *rand.Rand, _ int) (kv.Range, bool) {
	return kv.PointRange(numbered(rng.IntN(1000))), true
}

func TestMiddleOfLoad(t *testing.T) {
	for name, c := range map[string]struct {
		ask      load
		from, to int // the middle is between them; 0 for none
	}{
		"even": {evenPuts, 400, 600},
		"two keys in turns": {func(_ *rand.Rand, i int) (kv.Range, bool) {
			return kv.PointRange(numbered(1 + i%2)), true
		}, 2, 2},
		"a write counts as four reads": {func(rng *rand.Rand, i int) (kv.Range, bool) {
			if i%5 == 0 {
				return kv.PointRange(numbered(rng.IntN(100))), true
			}
			return kv.PointRange(numbered(100 + rng.IntN(100))), false
		}, 80, 120},
		"one key": {ask: func(*rand.Rand, int) (kv.Range, bool) {
			return kv.PointRange(numbered(7)), true
		}},
		"ever higher keys": {ask: func(_ *rand.Rand, i int) (kv.Range, bool) {
			return kv.PointRange(numbered(i)), true
		}},
		"transactions over all keys": {ask: func(rng *rand.Rand, i int) (kv.Range, bool) {
			if i%3 == 0 {
				return kv.Range{Start: numbered(0), End: numbered(1000)}, true
			}
			return evenPuts(rng, i)
		}},
	} {
		got := measure(new(Traffic), c.ask, 10, 1000).Middle
		switch {
		case c.to == 0 && got != nil:
			t.Errorf("%s: the middle is %s, want none", name, got)
		case c.to > 0 && (string(got) < string(numbered(c.from)) ||
			string(got) > string(numbered(c.to))):
			t.Errorf("%s: the middle is %q, want %d to %d", name, got, c.from, c.to)
		}
	}
}

func TestLoadHasToLast(t *testing.T) {
	var traffic Traffic
	got := measure(&traffic, evenPuts, heldLeast, 4000)
	if got.Writes != 4000 || got.Middle != nil {
		t.Errorf("too early: %+v", got)
	}
	if got := measure(&traffic, evenPuts, 1, 4000); got.Middle == nil {
		t.Errorf("in time: %+v", got)
	}
	if got := traffic.Measure(time.Second, 4000, false); got.Load() != 0 || got.Middle != nil {
		t.Errorf("without requests: %+v", got)
	}
	if got := measure(&traffic, evenPuts, heldLeast, 4000); got.Middle != nil {
		t.Errorf("after a pause: %+v", got)
	}
	for _, busy := range []int64{0, 4001} {
		if got := measure(new(Traffic), evenPuts, 10, busy); got.Middle != nil {
			t.Errorf("busy from %d on: %+v", busy, got)
		}
	}
}

func TestSplitHasToPay(t *testing.T) {
	for name, c := range map[string]struct {
		// Of 200 requests, cut have so many operations on both keys, and low put the lower one.
		cut, operations, low int
		first, pays          bool
	}{
		"only puts":                       {0, 0, 100, true, true},
		"few transactions":                {16, 2, 92, false, true},
		"few transactions and the oracle": {16, 2, 92, true, false},
		"few but long transactions":       {2, 50, 99, false, false},
		"uneven":                          {0, 0, 55, false, true},
		"uneven and the oracle":           {0, 0, 55, true, false},
	} {
		var traffic Traffic
		var got kv.Traffic
		for range 2 * heldLeast {
			for i := range 200 {
				keys, operations := kv.PointRange(numbered(2)), 1
				if i < c.cut {
					keys.Start, operations = numbered(1), c.operations
				} else if i < c.cut+c.low {
					keys = kv.PointRange(numbered(1))
				}
				traffic.Note(true, operations, func() kv.Range { return keys })
			}
			got = traffic.Measure(time.Second, 100, c.first)
		}
		if (got.Middle != nil) != c.pays {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// The first tenth of the keys has values that cost nine times as much as their requests.
func TestBordersDivideTheCost(t *testing.T) {
	var traffic Traffic
	var got kv.Traffic
	rng := rand.New(rand.NewPCG(1, 2))
	for range 1 + heldLeastAny {
		for range 200 {
			n := rng.IntN(1000)
			keys := func() kv.Range { return kv.PointRange(numbered(n)) }
			if traffic.Note(true, 1, keys); n < 100 {
				traffic.NoteBytes(9*kv.BytesPerWrite, keys)
			}
		}
		got = traffic.Measure(time.Second, AnyLoad, true)
	}
	if got.Middle == nil || string(got.Middle) > string(numbered(300)) ||
		len(got.Borders) != partsMax-2 {
		t.Fatalf("the middle is %s, the borders %s", got.Middle, got.Borders)
	}
	low, middle, high := string(got.Borders[0]), string(got.Middle), string(got.Borders[1])
	if low >= middle || high <= middle {
		t.Errorf("%s and %s are not the quarters around %s", low, high, middle)
	}
}

// Any border cuts these transactions, but their values go to one part each.
func TestLongValuesOfTransactionsKeepTheirMiddle(t *testing.T) {
	var traffic Traffic
	rng := rand.New(rand.NewPCG(1, 2))
	for window := range 100 {
		for range 200 {
			traffic.Note(true, 5, func() kv.Range { return kv.Range{} })
			for range 5 {
				key := numbered(rng.IntN(1000))
				traffic.NoteBytes(8<<10, func() kv.Range { return kv.PointRange(key) })
			}
		}
		got := traffic.Measure(time.Second, AnyLoad, true)
		if window >= heldLeastAny && got.Middle == nil {
			t.Fatalf("window %d has no middle", window)
		}
	}
}
