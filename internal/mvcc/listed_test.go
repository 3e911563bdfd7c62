package mvcc

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// With listedRangesMax ranges there is only place for one that continues another.
func TestListedRangesAreBounded(t *testing.T) {
	key := func(i int) []byte { return fmt.Appendf(nil, "%06d", i) }
	const last = 10 * listedRangesMax
	for _, c := range []struct {
		name       string
		start, end int
		fits       bool
		ranges     int
	}{
		{"before all", 0, 1, false, listedRangesMax},
		{"between two", 16, 17, false, listedRangesMax},
		{"after all", last + 6, last + 7, false, listedRangesMax},
		{"continues the first", 15, 17, true, listedRangesMax},
		{"continues the last", last + 5, last + 7, true, listedRangesMax},
		{"joins two", 15, 20, true, listedRangesMax - 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := newListed(NewRecentPool(RecentBounds{ListedBytesMax: 1 << 20}))
			for i := 10; i <= last; i += 10 {
				if !l.hasPlace(key(i)) || !l.include(kv.Range{Start: key(i), End: key(i + 5)}) {
					t.Fatalf("no place beside %d ranges", len(l.ranges))
				}
			}
			r := kv.Range{Start: key(c.start), End: key(c.end)}
			place, included := l.hasPlace(r.Start), l.include(r)
			_, found := l.find(r.Start)
			if place != c.fits || included != c.fits || found != c.fits {
				t.Errorf("has place: %v, included: %v, found: %v", place, included, found)
			}
			if len(l.ranges) != c.ranges {
				t.Errorf("%d ranges, want %d", len(l.ranges), c.ranges)
			}
			if got, want := l.hasPlace(key(2)), c.ranges < listedRangesMax; got != want {
				t.Errorf("place for another: %v, want %v", got, want)
			}
		})
	}
}

// A descending read continues a range at its start.
func TestListedRangeIsContinuedDownwards(t *testing.T) {
	key := func(i int) []byte { return fmt.Appendf(nil, "%06d", i) }
	l := newListed(NewRecentPool(RecentBounds{ListedBytesMax: 1 << 20}))
	for i := range listedRangesMax {
		l.include(kv.Range{Start: key(10*i + 5), End: key(10*i + 8)})
	}
	if !l.include(kv.Range{Start: key(13), End: key(15)}) || len(l.ranges) != listedRangesMax {
		t.Errorf("it is not included, or there are %d ranges", len(l.ranges))
	}
}

// Keys that are created in descending order are each written to a cached range, and evicted later.
func TestEvictedValuesAreFreed(t *testing.T) {
	const bytesMax = 64 << 10
	l := newListed(NewRecentPool(RecentBounds{ListedBytesMax: bytesMax}))
	l.include(kv.Range{})
	for i := 999; i > 0; i-- {
		w := Write{Key: fmt.Appendf(nil, "%03d", i), Value: make([]byte, 1000), Version: 1}
		l.write(inFlight(&w, kv.Revision(2000-2*i)))
		l.write(inFlight(&w, kv.Revision(2001-2*i)))
	}
	held := 0
	for _, v := range l.written {
		held += len(v.Value)
	}
	if held > bytesMax || l.bytes > bytesMax || l.bytes < bytesMax/2 || l.replacedBytes < 0 {
		t.Errorf("%d bytes are held, %d counted, %d replaced", held, l.bytes, l.replacedBytes)
	}
}

// Eviction goes by the order of all keys, deleted or not.
func TestDeletedKeysAreEvicted(t *testing.T) {
	const bytesMax = 64 << 10
	l := newListed(NewRecentPool(RecentBounds{ListedBytesMax: bytesMax}))
	l.include(kv.Range{})
	l.write(inFlight(&Write{Key: []byte("a"), Version: 1}, 2))
	l.write(inFlight(&Write{Key: []byte("b"), Tombstone: true}, 3))
	if l.shrink(bytesMax - l.bytes + 1); l.keys.Len() != 1 || l.dead.Len() != 0 {
		t.Errorf("%d live keys are left, and %d deleted ones", l.keys.Len(), l.dead.Len())
	}
}
