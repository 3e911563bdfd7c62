package mvcc

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func learnKeys(r *Derived, n int) {
	for i := range n {
		r.points.learn(version{key: fmt.Appendf(nil, "%08d", i)}, false, false)
	}
}

func TestBusyCacheTakesThePool(t *testing.T) {
	const keysMax = 100
	pool := NewCachePool(CacheBounds{BytesMax: keysMax * (pointOverhead + 8)})
	var idle []*Derived
	for range 10 {
		idle = append(idle, inPool(pool))
		learnKeys(idle[len(idle)-1], 3)
	}
	busy := inPool(pool)
	if learnKeys(busy, 20); idle[0].CachedKeys() != 3 {
		t.Errorf("%d of 3 keys are left, though there is room", idle[0].CachedKeys())
	}
	busy.Reset(kv.Range{}, kv.FirstRevision)
	if learnKeys(busy, 10*keysMax+20); busy.CachedKeys() != keysMax {
		t.Errorf("the busy cache has %d keys, %d fit", busy.CachedKeys(), keysMax)
	}
	if idle[0].CachedKeys() != 0 || len(pool.members) != 1 {
		t.Errorf("an idle cache has %d keys, the pool %d members",
			idle[0].CachedKeys(), len(pool.members))
	}
}

// listKeys reads the keys from first to before last, as a list does. It returns how many of them
// were not cached.
func listKeys(l *rangeCache, first, last int) (missed int) {
	key := func(i int) []byte { return fmt.Appendf(nil, "%08d", i) }
	for i := first; i < last; {
		part, cached := l.firstPart(kv.Range{Start: key(i), End: key(last)})
		var f *filling
		if cached == nil {
			f = l.admit(part, false)
		}
		for ; part.Contains(key(i)); i++ {
			if cached == nil {
				missed++
				f.add(&version{key: key(i)})
			}
		}
		if cached != nil {
			l.pool.byUse.MoveToFront(cached.use)
		} else {
			f.close(true)
		}
	}
	return missed
}

// poolFor returns a pool with room for about so many keys of listKeys.
func poolFor(keys int) *CachePool {
	return NewCachePool(CacheBounds{RangeBytesMax: keys * (rangeOverhead + 8)})
}

func TestListsShareThePool(t *testing.T) {
	suite.SkipIfQuick(t)
	pool := poolFor(10_000)
	a, b := inPool(pool), inPool(pool)
	if listKeys(a.ranges, 0, 9500); listKeys(a.ranges, 0, 9500) > 0 {
		t.Error("the first list is not cached")
	}
	for range 20 * missesPerEviction {
		listKeys(b.ranges, 0, 9500)
	}
	if missed := listKeys(b.ranges, 0, 9500); missed > 0 || a.ranges.keys.Len() > 500 {
		t.Errorf("%d keys of the list that is read are not cached, %d of the other are",
			missed, a.ranges.keys.Len())
	}
	a.Reset(kv.Range{}, kv.FirstRevision)
	if b.Reset(kv.Range{}, kv.FirstRevision); pool.rangesBytes != 0 || pool.listing != 0 {
		t.Errorf("%d bytes of %d caches are left", pool.rangesBytes, pool.listing)
	}
}

// Half of a list that is twice too long stays cached, though each page is the one read longest ago.
func TestLongListDoesNotEvictItself(t *testing.T) {
	l := inPool(poolFor(10_000)).ranges
	for pass := range 30 {
		missed := 0
		for i := 0; i < 20_000; i += 100 {
			missed += listKeys(l, i, i+100)
		}
		if checkRangeCache(t, l); pass > 0 && missed > 12_000 {
			t.Fatalf("pass %d misses %d keys of 20,000", pass, missed)
		}
	}
}

// One long read makes room for a part of itself only, at the cost of the end of another list.
func TestMissEvictsLittle(t *testing.T) {
	l := inPool(poolFor(10_000)).ranges
	listKeys(l, 0, 9500)
	for i := 0; l.find([]byte("00009499")) != nil && i < 10*missesPerEviction; i++ {
		listKeys(l, 10_000, 20_000)
	}
	if missed := listKeys(l, 0, 8000); missed > 0 || l.find([]byte("00010500")) == nil {
		t.Errorf("%d keys are evicted, or too few of the new list are cached", missed)
	}
}

func TestWritesEvictWhatWasReadLongestAgo(t *testing.T) {
	pool := poolFor(10_000)
	written, other := inPool(pool), inPool(pool)
	listKeys(other.ranges, 0, 9000)
	listKeys(other.ranges, 8990, 9000)
	listKeys(written.ranges, 0, 10)
	for rev := range kv.Revision(3000) {
		written.Applied(2+rev, []Write{{Key: fmt.Appendf(nil, "00000001/%d", rev), Version: 1}})
	}
	if n := written.ranges.keys.Len(); n != 3010 || pool.rangesRoom() < 0 {
		t.Errorf("%d of 3,010 keys are left, and %d bytes of room", n, pool.rangesRoom())
	}
	if missed := listKeys(other.ranges, 8990, 9000); missed > 0 {
		t.Errorf("%d keys that were read lately are evicted", missed)
	}
}
