package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestLockIndexFindsWhatComparingFinds(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	var x lockIndex[*waiter]
	var list []*waiter
	found := 0
	for range 50_000 {
		if rng.IntN(4*fewLockers) < len(list) {
			i := rng.IntN(len(list))
			x.remove(list[i])
			list = slices.Delete(list, i, i+1)
		} else {
			w := &waiter{locks: newLockSet(randomLocks(rng)), place: rng.Uint64N(10)}
			list = append(list, w)
		}
		want, place := newLockSet(randomLocks(rng)), rng.Uint64N(10)
		counts := func(w *waiter) bool { return w.place == place }
		conflicts := slices.ContainsFunc(list, func(w *waiter) bool {
			return counts(w) && w.locks.conflicts(want)
		})
		if x.conflicts(list, want, counts) != conflicts {
			t.Fatalf("%+v conflicts with one of %d: %v", want, len(list), !conflicts)
		}
		if conflicts {
			found++
		}
	}
	if found < 5000 || found > 45_000 {
		t.Errorf("%d conflicts prove little", found)
	}
	for _, w := range list {
		x.remove(w)
	}
	if len(x.byKey) > 0 || len(x.wide) > 0 {
		t.Errorf("left: %+v", x)
	}
}

// countedLocker counts how often its locks are looked at.
type countedLocker struct {
	set   *lockSet
	looks *int
}

func (c *countedLocker) lockSet() *lockSet {
	*c.looks++
	return c.set
}

// Transactions that share only a key that they read are not compared with each other. A set that
// is too large for the index is.
func TestLockIndexComparesFew(t *testing.T) {
	lockKeys := func(txn, keys int) *lockSet {
		locks := []wire.Lock{{Range: kv.PointRange([]byte("guard"))}}
		for i := range keys {
			key := fmt.Appendf(nil, "%d/%d", i, txn)
			locks = append(locks, wire.Lock{Range: kv.PointRange(key), Write: true})
		}
		return newLockSet(locks)
	}
	const txns = 500
	var x lockIndex[*countedLocker]
	var list []*countedLocker
	looks, all := 0, func(*countedLocker) bool { return true }
	for txn := range txns {
		set := lockKeys(txn, 25)
		if x.conflicts(list, set, all) {
			t.Fatalf("transaction %d conflicts", txn)
		}
		list = append(list, &countedLocker{set, &looks})
	}
	if looks > 2*txns {
		t.Errorf("%d looks at %d transactions", looks, txns)
	}
	if !x.conflicts(list, lockKeys(7, singleKeysMax+1), all) {
		t.Error("a large set does not conflict with a small one")
	}
	list = append(list, &countedLocker{lockKeys(txns, singleKeysMax+1), &looks})
	if !x.conflicts(list, lockKeys(txns, 1), all) {
		t.Error("a small set does not conflict with a large one")
	}
}
