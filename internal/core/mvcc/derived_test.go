package mvcc

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
)

func inPool(pool *CachePool) *Derived {
	d := NewDerived(pool, rangestat.Bounds{})
	d.Reset(kv.Range{}, kv.FirstRevision)
	return d
}

// caching returns derived state with caches, and without counts.
func caching(bounds CacheBounds, through kv.Revision) *Derived {
	d := inPool(NewCachePool(bounds))
	d.Committed(through)
	return d
}

// counting returns derived state with counts, which caches nothing.
func counting(counts *rangestat.Index) *Derived {
	return caching(CacheBounds{}, kv.RevisionMax).with(counts)
}

func (d *Derived) with(counts *rangestat.Index) *Derived {
	d.counts = counts
	return d
}

// A key goes to another shard, is deleted there, and comes back by a merge.
func TestDerivedFollowsSplitAndMerge(t *testing.T) {
	for _, passesCounts := range []bool{false, true} {
		e, key := created(t, 100, 2), []byte("k0070")
		shard := func(keys kv.Range) View {
			pool := NewCachePool(CacheBounds{BytesMax: 1 << 20, RangeBytesMax: 1 << 20})
			d := NewDerived(pool, rangestat.Bounds{BlockKeys: 8, ChangesMax: 10})
			d.Reset(keys, 2)
			return View{Reader: e, Derived: d, Current: 2}
		}
		parent, child := shard(kv.Range{}), shard(kv.Range{Start: []byte("k0050")})
		check := func(want int) {
			t.Helper()
			count, _ := parent.Range(kv.RangeRequest{CountOnly: true})
			get, _ := parent.Range(kv.RangeRequest{Range: kv.PointRange(key)})
			list, _ := parent.Range(kv.RangeRequest{})
			if count.Count != int64(want) || len(list.KVs) != want || len(get.KVs) != want-99 {
				t.Errorf("count %d, list %d, get %v; want %d keys",
					count.Count, len(list.KVs), get.KVs, want)
			}
		}
		check(100)
		child.Derived.Inherit(parent.Derived.Split(e, kv.Range{End: []byte("k0050")}, 100))
		child.write(t, e, Write{Key: key, Tombstone: true})
		counts := child.Derived.Release()
		if !passesCounts {
			counts = nil
		}
		parent.Derived.Merge(nil, 3, counts)
		if parent.Derived.Committed(3); parent.Derived.IsCounting() == passesCounts {
			t.Errorf("counts passed: %v, and it counts again: %[1]v", passesCounts)
		}
		check(99)
	}
}
