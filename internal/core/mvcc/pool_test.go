package mvcc

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func learnKeys(r *Recent, n int) {
	for i := range n {
		r.learn(version{key: fmt.Appendf(nil, "%08d", i)}, false, false)
	}
}

func TestBusyCacheTakesThePool(t *testing.T) {
	const keysMax = 100
	pool := NewRecentPool(RecentBounds{BytesMax: keysMax * (recentOverhead + 8)})
	var idle []*Recent
	for range 10 {
		idle = append(idle, pool.NewRecent(kv.FirstRevision))
		learnKeys(idle[len(idle)-1], 3)
	}
	busy := pool.NewRecent(kv.FirstRevision)
	if learnKeys(busy, 20); idle[0].Len() != 3 {
		t.Errorf("%d of 3 keys are left, though there is room", idle[0].Len())
	}
	busy.Clear(kv.FirstRevision)
	if learnKeys(busy, 10*keysMax+20); busy.Len() != keysMax {
		t.Errorf("the busy cache has %d keys, %d fit", busy.Len(), keysMax)
	}
	if idle[0].Len() != 0 || len(pool.members) != 1 {
		t.Errorf("an idle cache has %d keys, the pool %d members", idle[0].Len(), len(pool.members))
	}
}

// listKeys reads the keys from first to before last, as a list does. It returns how many of them
// were not cached.
func listKeys(l *listed, first, last int) (missed int) {
	key := func(i int) []byte { return fmt.Appendf(nil, "%08d", i) }
	for i := first; i < last; {
		part, cached := l.firstPart(kv.Range{Start: key(i), End: key(last)})
		f := filling{listed: l, keys: part}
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
func poolFor(keys int) *RecentPool {
	return NewRecentPool(RecentBounds{ListedBytesMax: keys * (listedOverhead + 8)})
}

func TestListsShareThePool(t *testing.T) {
	pool := poolFor(10_000)
	a, b := pool.NewRecent(kv.FirstRevision), pool.NewRecent(kv.FirstRevision)
	if listKeys(a.listed, 0, 9500); listKeys(a.listed, 0, 9500) > 0 {
		t.Error("the first list is not cached")
	}
	for range 20 * missesPerEviction {
		listKeys(b.listed, 0, 9500)
	}
	if missed := listKeys(b.listed, 0, 9500); missed > 0 || a.listed.keys.Len() > 500 {
		t.Errorf("%d keys of the list that is read are not cached, %d of the other are",
			missed, a.listed.keys.Len())
	}
	a.Clear(kv.FirstRevision)
	if b.Clear(kv.FirstRevision); pool.listedBytes != 0 || pool.listing != 0 {
		t.Errorf("%d bytes of %d caches are left", pool.listedBytes, pool.listing)
	}
}

// Half of a list that is twice too long stays cached, though each page is the one read longest ago.
func TestLongListDoesNotEvictItself(t *testing.T) {
	l := poolFor(10_000).NewRecent(kv.FirstRevision).listed
	for pass := range 30 {
		missed := 0
		for i := 0; i < 20_000; i += 100 {
			missed += listKeys(l, i, i+100)
		}
		if checkListed(t, l); pass > 0 && missed > 12_000 {
			t.Fatalf("pass %d misses %d keys of 20,000", pass, missed)
		}
	}
}

// One long read makes room for a part of itself only, at the cost of the end of another list.
func TestMissEvictsLittle(t *testing.T) {
	l := poolFor(10_000).NewRecent(kv.FirstRevision).listed
	listKeys(l, 0, 9500)
	for range missesPerEviction {
		listKeys(l, 10_000, 20_000)
	}
	if missed := listKeys(l, 0, 8000); missed > 0 || l.pool.roomForLists() < 500*listedOverhead {
		t.Errorf("%d keys are evicted, for %d bytes of room", missed, l.pool.roomForLists())
	}
}

func TestWritesEvictWhatWasReadLongestAgo(t *testing.T) {
	pool := poolFor(10_000)
	written, other := pool.NewRecent(kv.FirstRevision), pool.NewRecent(kv.FirstRevision)
	listKeys(other.listed, 0, 9000)
	listKeys(other.listed, 8990, 9000)
	listKeys(written.listed, 0, 10)
	for rev := range kv.Revision(3000) {
		written.applied(2+rev, []Write{{Key: fmt.Appendf(nil, "00000001/%d", rev), Version: 1}})
	}
	if n := written.listed.keys.Len(); n != 3010 || pool.listedRoom() < 0 {
		t.Errorf("%d of 3,010 keys are left, and %d bytes of room", n, pool.listedRoom())
	}
	if missed := listKeys(other.listed, 8990, 9000); missed > 0 {
		t.Errorf("%d keys that were read lately are evicted", missed)
	}
}
