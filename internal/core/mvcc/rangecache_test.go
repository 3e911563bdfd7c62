package mvcc

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// checkRangeCache checks the ranges of a cache that is alone in its pool, and what is counted.
func checkRangeCache(t testing.TB, l *rangeCache) {
	t.Helper()
	total, ranges := 0, l.ranges.Items()
	for i, r := range ranges {
		if total += r.size(); r.Empty() || r.use.Value != r ||
			i > 0 && (ranges[i-1].End == nil || bytes.Compare(ranges[i-1].End, r.Start) > 0) {
			t.Fatalf("range %d is %v", i, r.Range)
		}
	}
	newest := map[*cachedRange]int{}
	for _, v := range append(l.keys.Items(), l.dead.Items()...) {
		if newest[l.find(v.key)] += v.cachedSize(); newest[nil] > 0 {
			t.Fatalf("%q is in no range", v.key)
		}
		for ; v != nil; v = v.older {
			total += v.cachedSize()
		}
	}
	for _, r := range ranges {
		if r.bytes != newest[r] {
			t.Fatalf("%v has %d bytes, and counts %d", r.Range, newest[r], r.bytes)
		}
	}
	if p := l.pool; total != l.bytes || total != p.rangesBytes || p.rangesRoom() < 0 ||
		p.byUse.Len() != len(ranges) || p.listing != min(1, len(ranges)) {
		t.Fatalf("%d bytes in %d ranges; counted: %d; in the pool: %d in %d ranges of %d caches",
			total, len(ranges), l.bytes, p.rangesBytes, p.byUse.Len(), p.listing)
	}
}

// listingAll returns a cache with one range for all keys, of which there are none.
func listingAll(bytesMax int) *Derived {
	r := caching(CacheBounds{RangeBytesMax: bytesMax}, kv.FirstRevision)
	r.ranges.include(&cachedRange{})
	return r
}

func TestSmallRangesAreJoined(t *testing.T) {
	const bytesMax = 1 << 20
	l := caching(CacheBounds{RangeBytesMax: bytesMax}, kv.FirstRevision).ranges
	for _, c := range []struct {
		start, end string
		bytes      int
		since      kv.Revision
		want       string
	}{
		{"c", "d", 1, 5, `["c", "d") 5`},
		{"d", "e", 1, 3, `["c", "e") 5`},
		{"a", "b", 1, 7, `["a", "b") 7`},
		{"b", "c", 1, 0, `["a", "e") 7`},
		{"e", "f", bytesMax / rangePart, 2, `["e", "f") 2`},
	} {
		keys := kv.Range{Start: []byte(c.start), End: []byte(c.end)}
		l.include(&cachedRange{Range: keys, bytes: c.bytes, since: c.since})
		r := l.find(keys.Start)
		if got := fmt.Sprintf("%v %d", r.Range, r.since); got != c.want {
			t.Errorf("%v is in %s, want %s", keys, got, c.want)
		}
	}
}

func TestQueueLeavesNoRangesBehind(t *testing.T) {
	const backlog = 50
	r, value := listingAll(1<<20), make([]byte, 1000)
	for i := range 20_000 {
		r.Applied(kv.Revision(2+i), []Write{
			{Key: fmt.Appendf(nil, "%06d", i+backlog), Value: value, Version: 1},
			{Key: fmt.Appendf(nil, "%06d", i), Tombstone: true},
		})
	}
	if checkRangeCache(t, r.ranges); r.ranges.ranges.Len() > 50 {
		t.Errorf("%d ranges have %d bytes", r.ranges.ranges.Len(), r.ranges.bytes)
	}
}

func TestEvictedWritesAreForgotten(t *testing.T) {
	r := listingAll(1 << 20)
	l := r.ranges
	l.split(l.find(nil), []byte("a"))
	for i := range 1000 {
		r.Applied(kv.Revision(2+i), []Write{{Key: fmt.Appendf(nil, "a%d", i), Version: 1}})
	}
	for l.ranges.Len() > 1 {
		last, _ := l.ranges.Max()
		l.evict(last)
	}
	if checkRangeCache(t, l); len(l.written) > 0 {
		t.Errorf("%d writes are kept", len(l.written))
	}
}

// Keys that are created in descending order are each written to a cached range, and evicted later.
func TestEvictedValuesAreFreed(t *testing.T) {
	const bytesMax = 64 << 10
	r := listingAll(bytesMax)
	for i := 999; i > 0; i-- {
		w := Write{Key: fmt.Appendf(nil, "%03d", i), Value: make([]byte, 1000), Version: 1}
		r.Applied(kv.Revision(2000-2*i), []Write{w})
		r.Applied(kv.Revision(2001-2*i), []Write{w})
	}
	held, l := 0, r.ranges
	for _, v := range l.written {
		held += len(v.Value)
	}
	if checkRangeCache(t, l); held > bytesMax || l.bytes < bytesMax/2 || l.replacedBytes < 0 {
		t.Errorf("%d bytes are held, %d counted, %d replaced", held, l.bytes, l.replacedBytes)
	}
}

func TestDeletedKeysAreEvicted(t *testing.T) {
	r := listingAll(64 << 10)
	l := r.ranges
	upper := l.split(l.find(nil), []byte("b"))
	r.Applied(2, []Write{{Key: []byte("a"), Version: 1}, {Key: []byte("b"), Tombstone: true}})
	l.evict(upper)
	if checkRangeCache(t, l); l.keys.Len() != 1 || l.dead.Len() != 0 {
		t.Errorf("%d live keys are left, and %d deleted ones", l.keys.Len(), l.dead.Len())
	}
}

// A pool with room to spare is not filled with the past of a few keys.
func TestReplacedVersionsFollowWhatIsCached(t *testing.T) {
	value := make([]byte, 1000)
	for _, keys := range []int{100, 40_000} {
		r := listingAll(1 << 30)
		for i := range keys + 20_000 {
			r.Applied(kv.Revision(2+i), []Write{
				{Key: fmt.Appendf(nil, "%06d", i%keys), Value: value, Version: int64(1 + i/keys)},
			})
		}
		l := r.ranges
		want := max(l.bytes/heldPart, replacedBytesFew)
		if checkRangeCache(t, l); l.replacedBytes > want || l.replacedBytes < want*9/10 {
			t.Errorf("%d keys: replaced versions take %d bytes, want nearly %d",
				keys, l.replacedBytes, want)
		}
	}
}
