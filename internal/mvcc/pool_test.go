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

// listKeys offers a cache of ranges what a list of n keys reads, and returns how many it has.
func listKeys(l *listed, n int) int {
	if _, cached := l.find(nil); !cached {
		g := filling{listed: l}
		for i := range n {
			g.add(&version{key: fmt.Appendf(nil, "%08d", i)})
		}
		g.close(true)
	}
	return l.keys.Len()
}

func TestListsShareThePool(t *testing.T) {
	const keysMax = 100
	pool := NewRecentPool(RecentBounds{ListedBytesMax: keysMax * (listedOverhead + 8)})
	a, b := pool.NewRecent(kv.FirstRevision), pool.NewRecent(kv.FirstRevision)
	if got := listKeys(a.listed, keysMax); got != keysMax {
		t.Errorf("the first list has %d keys in memory", got)
	}
	for range missedTimes + 1 {
		if got := listKeys(b.listed, keysMax); got != 0 {
			t.Fatalf("%d keys more than fit are in memory", got)
		}
	}
	if got := listKeys(b.listed, keysMax); got != keysMax || a.listed.keys.Len() != 0 {
		t.Errorf("in memory are %d keys of the list that is read, %d of the other",
			got, a.listed.keys.Len())
	}
	if b.Clear(kv.FirstRevision); pool.listedBytes != 0 || len(pool.listing) != 0 {
		t.Errorf("%d bytes of %d caches are left", pool.listedBytes, len(pool.listing))
	}
}

func TestWritesDisplaceTheLargestList(t *testing.T) {
	pool := NewRecentPool(RecentBounds{ListedBytesMax: 100 * (listedOverhead + 8)})
	small, large := pool.NewRecent(kv.FirstRevision), pool.NewRecent(kv.FirstRevision)
	listKeys(small.listed, 10)
	listKeys(large.listed, 1000)
	for rev := range kv.Revision(100) {
		small.applied(2+rev, []Write{{Key: []byte("00000001"), Create: 2, Version: 2}})
	}
	if n := small.listed.keys.Len(); n != 10 || pool.listedRoom() < 0 {
		t.Errorf("%d of 10 keys are left, and %d bytes of room", n, pool.listedRoom())
	}
}
