package mvcc

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// valueCounter counts the values that its iterators read.
type valueCounter struct {
	engine.Reader
	values *int
}

func (c valueCounter) NewIter(lower, upper []byte) (engine.Iterator, error) {
	it, err := c.Reader.NewIter(lower, upper)
	return countingIterator{it, c.values}, err
}

type countingIterator struct {
	engine.Iterator
	values *int
}

func (it countingIterator) Value() []byte {
	*it.values++
	return it.Iterator.Value()
}

// Keys that are only counted cost no read of their long values, and the cache of ranges is
// right about them afterwards.
func TestCountsReadNoLongValues(t *testing.T) {
	const keys = "ABCDEFGH"
	r := valueCounter{lettered(t, keys), new(int)}
	counts := rangestat.New(rangestat.DefaultBounds(), kv.Range{}, 9)
	if _, err := countBlocks(r, counts, newest, 100); err != nil || *r.values != 0 {
		t.Errorf("%d values are read for the counts: %v", *r.values, err)
	}
	bounds := roomy
	bounds.RangeBytesMax = 1 << 20
	v := View{Reader: r, Derived: caching(bounds, 9)}
	page, err := v.Range(kv.RangeRequest{Limit: 2, WantCount: true})
	if err != nil || page.Count != int64(len(keys)) || *r.values != 2 {
		t.Errorf("%d values are read for a page of 2 out of %d: %v", *r.values, page.Count, err)
	}
	all, err := v.Range(kv.RangeRequest{KeysOnly: true})
	if err != nil || len(all.KVs) != len(keys) {
		t.Fatalf("%d keys: %v", len(all.KVs), err)
	}
	for _, pair := range all.KVs {
		if pair.Version != 1 {
			t.Errorf("%q has version %d", pair.Key, pair.Version)
		}
	}
}

// A page that crosses the border of a block reads no key after its last one.
func TestPageReadsOnlyItsKeys(t *testing.T) {
	r := valueCounter{created(t, 100, 2), new(int)}
	counts := rangestat.New(rangestat.Bounds{BlockKeys: 10}, kv.Range{}, 2)
	if _, err := countBlocks(r, counts, newest, 1000); err != nil {
		t.Fatal(err)
	}
	v := View{Reader: r, Derived: counting(counts), At: 2, Current: 2}
	for _, req := range []kv.RangeRequest{
		{Range: kv.Range{Start: []byte("k0025")}},
		{Range: kv.Range{End: []byte("k0075")}, Reverse: true},
	} {
		*r.values, req.Limit, req.WantCount = 0, 8, true
		page, err := v.Range(req)
		if err != nil || page.Count != 75 || !page.More || *r.values != req.Limit {
			t.Errorf("reverse %v: %d values are read for a page of %d out of %d: %v",
				req.Reverse, *r.values, len(page.KVs), page.Count, err)
		}
	}
}

// A few long keys fill a time slice, whether they are listed or counted.
func TestLongKeysEndASlice(t *testing.T) {
	e := memory.New()
	for i := range byte(10) {
		key := bytes.Repeat([]byte{'a' + i}, cost.SliceBytes/4)
		putVersions(t, e, key, 1, keyspace.AppendVersion(nil, keyspace.Version{Tombstone: true}))
	}
	v := View{Reader: e, At: 2, Current: 2, Progress: &Progress{}}
	v.Progress.NextPart(cost.Slice)
	if _, err := v.Range(kv.RangeRequest{KeysOnly: true}); !errors.Is(err, ErrUnfinished) {
		t.Errorf("the list ends with %v", err)
	}
	counts := rangestat.New(rangestat.Bounds{BlockKeys: 100}, kv.Range{}, 2)
	_, err := countBlocks(e, counts, newest, cost.Slice)
	if _, more := counts.Uncut(); err != nil || !more {
		t.Errorf("the count ends with %v", err)
	}
}

// withLongValues returns a view of keys with long values, which its caches saw being applied.
// reads counts the values that are read from the engine.
func withLongValues(t *testing.T, keys int) (v View, reads *int) {
	e, bounds := memory.New(), roomy
	bounds.RangeBytesMax, reads = 1<<20, new(int)
	v = View{
		Reader:  lookupCounter{valueCounter{e, reads}, reads},
		Derived: caching(bounds, kv.FirstRevision), Current: kv.FirstRevision,
	}
	for i := range byte(keys) {
		value := bytes.Repeat([]byte{i}, 2*cost.LongValueBytes)
		v.write(t, e, Write{Key: []byte{'a' + i}, Value: value, Create: v.Current + 1, Version: 1})
	}
	return v, reads
}

func TestLongValuesAreReadOnlyIfNeeded(t *testing.T) {
	const keys = 20
	one := kv.PointRange([]byte("c"))
	for _, c := range []struct {
		req   kv.RangeRequest
		reads int
	}{
		{kv.RangeRequest{Range: one, KeysOnly: true}, 0},
		{kv.RangeRequest{Range: one, CountOnly: true}, 0},
		{kv.RangeRequest{KeysOnly: true}, 0},
		{kv.RangeRequest{KeysOnly: true, Reverse: true}, 0},
		{kv.RangeRequest{KeysOnly: true, Revision: keys}, 1}, // the last key is looked for
		{kv.RangeRequest{Select: &kv.Selection{SortBy: kv.SortByCreate, Best: 1}}, 2},
		{kv.RangeRequest{Select: &kv.Selection{SortBy: kv.SortByValue, Descending: true}}, keys},
		{kv.RangeRequest{Range: one}, 1},
		{kv.RangeRequest{Reverse: true}, keys},
		{kv.RangeRequest{}, keys},
	} {
		v, reads := withLongValues(t, keys)
		want, _ := View{Reader: v.Reader, Current: v.Current}.Range(c.req)
		for range 2 { // the second time, the range may be cached
			*reads = 0
			got, err := v.Range(c.req)
			if err != nil || !reflect.DeepEqual(got, want) || *reads > c.reads {
				t.Errorf("%+v: %d keys, %d values are read: %v", c.req, len(got.KVs), *reads, err)
			}
		}
	}
}

// A list takes the values that the point cache has. It reads and caches those that the point cache
// has left out.
func TestListsTakeValuesFromPointCache(t *testing.T) {
	const keys, unread = 10, 3
	e, bounds := memory.New(), roomy
	bounds.RangeBytesMax = 1 << 20
	r := valueCounter{e, new(int)}
	v := View{Reader: r, Derived: caching(bounds, kv.FirstRevision), Current: kv.FirstRevision}
	points := &v.Derived.points
	for i := range byte(keys) {
		value := bytes.Repeat([]byte{i}, 4000)
		w := Write{Key: []byte{'a' + i}, Value: value, Create: v.Current + 1, Version: 1}
		points.learn(version{key: w.Key}, false, i < keys-unread) // as a get or a put does
		v.write(t, e, w)
	}
	for _, want := range []int{unread, 0} {
		if got := keysRead(t, v, r, kv.RangeRequest{}); got != want {
			t.Errorf("%d values are read, want %d", got, want)
		}
	}
	if points.len() > 0 {
		t.Error("both caches have the values")
	}
}
