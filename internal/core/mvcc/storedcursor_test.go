package mvcc

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/pebble"
)

// lookupCounter counts the lookups of single keys.
type lookupCounter struct {
	engine.Reader
	lookups *int
}

func (c lookupCounter) SeekPrefix(prefix, seek []byte) (key, value []byte, err error) {
	*c.lookups++
	return c.Reader.SeekPrefix(prefix, seek)
}

// cachedView returns a view in which all keys are cached.
func cachedView(t testing.TB, r engine.Reader, rev kv.Revision) View {
	bounds := roomy
	bounds.RangeBytesMax = 64 << 20
	v := View{Reader: r, Derived: caching(bounds, rev), Current: rev}
	if _, err := v.Range(kv.RangeRequest{}); err != nil {
		t.Fatal(err)
	}
	return v
}

// write applies writes at the next revision of a view of e.
func (v *View) write(t testing.TB, e engine.Engine, writes ...Write) {
	v.Current++
	b := e.NewBatch()
	if err := errors.Join(Apply(b, v.Derived, 1, v.Current, writes), b.Commit()); err != nil {
		t.Fatal(err)
	}
	if v.Derived != nil {
		v.Derived.Committed(v.Current)
	}
}

// The cache has only the newest versions of keys that it took from the engine.
func TestPastOfListedKeysIsWalked(t *testing.T) {
	const keys = 1000
	for _, every := range []int{1, 2, 100} {
		e := created(t, keys, 2)
		var writes []Write
		for i := every - 1; i < keys; i += every {
			writes = append(writes, Write{Key: fmt.Appendf(nil, "k%04d", i), Create: 2, Version: 2})
		}
		(&View{Current: 2}).write(t, e, writes...)
		values := valueCounter{e, new(int)}
		r := lookupCounter{values, new(int)}
		v, req := cachedView(t, r, 3), kv.RangeRequest{Revision: 2}
		want, _ := View{Reader: e, Current: 3}.Range(req)
		*values.values = 0
		got, err := v.Range(req)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("one in %d is newer: %d keys, %v", every, len(got.KVs), err)
		}
		if *r.lookups > 10 || every == 100 && *values.values > 0 {
			t.Errorf("one in %d is newer: %d lookups, %d steps", every, *r.lookups, *values.values)
		}
	}
}

func TestLaterListedKeysArePassedInParts(t *testing.T) {
	e := created(t, 0, 2)
	v := cachedView(t, e, 2)
	for i := range 100 {
		v.write(t, e, Write{Key: fmt.Appendf(nil, "k%04d", i), Create: v.Current + 1, Version: 1})
	}
	resp, parts := rangeInParts(t, v, kv.RangeRequest{CountOnly: true, Revision: 2}, 10)
	if resp.Count != 0 || parts < 10 {
		t.Errorf("%+v in %d parts", resp, parts)
	}
}

// BenchmarkCountInThePast counts cached keys of which three quarters were created later.
func BenchmarkCountInThePast(b *testing.B) {
	const keys = 100_000
	e, err := pebble.Open("", pebble.Options{FS: vfs.NewMem()})
	if err != nil {
		b.Fatal(err)
	}
	v := View{Current: kv.FirstRevision}
	for i := range keys {
		v.write(b, e, Write{
			Key: benchKey(i * 7919 % keys), Value: make([]byte, 200),
			Create: v.Current + 1, Version: 1,
		})
	}
	v = cachedView(b, e, v.Current)
	for b.Loop() {
		req := kv.RangeRequest{CountOnly: true, Revision: kv.FirstRevision + keys/4}
		if resp, _ := rangeInParts(b, v, req, 10_000); resp.Count != keys/4 {
			b.Fatal("wrong count", resp.Count)
		}
	}
	if err := e.Close(); err != nil {
		b.Fatal(err)
	}
}

// Descending lists use the cache, and fill it.
func TestDescendingListsAreCached(t *testing.T) {
	e := created(t, 100, 2)
	r, bounds := valueCounter{e, new(int)}, roomy
	bounds.RangeBytesMax = 64 << 20
	v := View{Reader: r, Derived: caching(bounds, 3), Current: 3}
	for _, c := range []struct {
		req    kv.RangeRequest
		cached bool
	}{
		{kv.RangeRequest{Reverse: true, Limit: 1}, false},
		{kv.RangeRequest{Reverse: true, Limit: 1}, true},
		{kv.RangeRequest{Reverse: true, Limit: 10}, false},
		{kv.RangeRequest{Reverse: true, Limit: 10}, true},
		{kv.RangeRequest{Range: kv.Range{Start: []byte("k0095")}}, true},
		{kv.RangeRequest{Range: kv.PrefixRange([]byte("k005"))}, false},
		{kv.RangeRequest{Range: kv.PrefixRange([]byte("k005")), Reverse: true}, true},
		{kv.RangeRequest{Reverse: true}, false},
		{kv.RangeRequest{Reverse: true}, true},
		{kv.RangeRequest{}, true},
	} {
		want, _ := View{Reader: e, Current: 3}.Range(c.req)
		*r.values = 0
		got, err := v.Range(c.req)
		if err != nil || !reflect.DeepEqual(got, want) || (*r.values == 0) != c.cached {
			t.Errorf("%+v: %d keys, %d from the engine, %v", c.req, len(got.KVs), *r.values, err)
		}
	}
}

// keysRead returns how many keys a list takes from the engine, with which r must count.
func keysRead(t *testing.T, v View, r valueCounter, req kv.RangeRequest) int {
	t.Helper()
	want, _ := View{Reader: r.Reader, Current: v.Current}.Range(req)
	*r.values = 0
	if got, err := v.Range(req); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%+v: %d keys, %v", req, len(got.KVs), err)
	}
	return *r.values
}

func TestSmallRangeStaysCachedBesideLongLists(t *testing.T) {
	r, bounds := valueCounter{created(t, 1000, 2), new(int)}, roomy
	bounds.RangeBytesMax = 200 * rangeOverhead
	v := View{Reader: r, Derived: caching(bounds, 2), Current: 2}
	small := kv.RangeRequest{Range: kv.PrefixRange([]byte("k099"))}
	keysRead(t, v, r, kv.RangeRequest{})
	for i := 0; keysRead(t, v, r, small) > 0; i++ {
		if i > 2*missesPerEviction {
			t.Fatal("a list that nobody reads any more keeps the range out")
		}
	}
	for i := range 1000 {
		keysRead(t, v, r, kv.RangeRequest{Range: kv.PrefixRange(fmt.Appendf(nil, "k%03d", i%99))})
		if keysRead(t, v, r, small) > 0 {
			t.Fatalf("it is evicted after %d other pages", i)
		}
	}
}

// The cache has no keys that were deleted before their range was read.
func TestDeletionLimitsOnlyThePastOfItsRange(t *testing.T) {
	e := created(t, 100, 2)
	(&View{Current: 2}).write(t, e, Write{Key: []byte("k0095"), Tombstone: true})
	r, bounds := valueCounter{e, new(int)}, roomy
	bounds.RangeBytesMax = 1 << 20
	v := View{Reader: r, Derived: caching(bounds, 3), Current: 3}
	whole, deleted := kv.PrefixRange([]byte("k001")), kv.PrefixRange([]byte("k009"))
	keysRead(t, v, r, kv.RangeRequest{Range: whole})
	keysRead(t, v, r, kv.RangeRequest{Range: deleted})
	if keysRead(t, v, r, kv.RangeRequest{Range: whole, Revision: 2}) > 0 {
		t.Error("the range without a deletion is read from the engine")
	}
	if keysRead(t, v, r, kv.RangeRequest{Range: deleted, Revision: 2}) == 0 {
		t.Error("the other one is not")
	}
}

// iterCounter counts iterators.
type iterCounter struct {
	engine.Reader
	iters *int
}

func (c iterCounter) NewIter(start, end []byte) (engine.Iterator, error) {
	*c.iters++
	return c.Reader.NewIter(start, end)
}

// Locks with unique names leave a range each. They must neither slow a list of all, nor evict one.
func TestSmallRangesAreBounded(t *testing.T) {
	values, bounds := valueCounter{created(t, 1000, 2), new(int)}, roomy
	r := iterCounter{values, new(int)}
	bounds.RangeBytesMax = 1 << 20
	v := View{Reader: r, Derived: caching(bounds, 2), Current: 2}
	list := kv.RangeRequest{Range: kv.PrefixRange([]byte("k"))}
	keysRead(t, v, values, list)
	for i := range 10 * rangesMax {
		keysRead(t, v, values, kv.RangeRequest{Range: kv.PrefixRange(fmt.Appendf(nil, "l%d/", i))})
	}
	if checkRangeCache(t, v.Derived.ranges); keysRead(t, v, values, list) > 0 {
		t.Error("the list is evicted")
	}
	*r.iters = 0
	if keysRead(t, v, values, kv.RangeRequest{}); *r.iters > rangesMax {
		t.Errorf("a list of all takes %d iterators", *r.iters)
	}
}

// Scattered reads reach the bound of ranges long before that of bytes. Few are cached then, but one
// that is repeated is, and so are the pages that follow it.
func TestScatteredReadsSeldomFillTheCache(t *testing.T) {
	key := func(i int) []byte { return fmt.Appendf(nil, "k%04d", i) }
	keys := func(first, last int) kv.Range { return kv.Range{Start: key(first), End: key(last)} }
	r, bounds := valueCounter{created(t, 9000, 2), new(int)}, roomy
	bounds.RangeBytesMax = 64 << 20
	v := View{Reader: r, Derived: caching(bounds, 2), Current: 2}
	cached := 0
	for i := range 4 * rangesMax {
		one := kv.RangeRequest{Range: keys(2*i, 2*i+1)}
		if keysRead(t, v, r, one); i >= rangesMax && v.Derived.ranges.find(one.Start) != nil {
			cached++
		}
	}
	if checkRangeCache(t, v.Derived.ranges); cached > 3*rangesMax/10 {
		t.Errorf("%d of the last %d reads were cached", cached, 3*rangesMax)
	}
	for _, first := range []int{8400, 8500} { // in turn with reads of absent keys
		for i := 0; keysRead(t, v, r, kv.RangeRequest{Range: keys(first, first+10)}) > 0; i++ {
			if i == 10*missesPerEviction {
				t.Fatal("a repeated read is not cached")
			}
			absent := kv.PrefixRange(fmt.Appendf(nil, "l%d/%d/", first, i))
			keysRead(t, v, r, kv.RangeRequest{Range: absent})
		}
	}
	for _, next := range []kv.RangeRequest{
		{Range: keys(8510, 8520)}, {Range: keys(8490, 8500), Reverse: true},
	} {
		if keysRead(t, v, r, next); keysRead(t, v, r, next) > 0 {
			t.Errorf("the next page, %v, is not cached", next.Range)
		}
	}
}

func TestReadPassesOnlyRangesWithLaterDeletions(t *testing.T) {
	e, bounds := created(t, 1000, 2), roomy
	bounds.RangeBytesMax = 1 << 20
	v := View{Reader: e, Derived: caching(bounds, 2), Current: 2}
	if _, err := v.Range(kv.RangeRequest{}); err != nil {
		t.Fatal(err)
	}
	for i := range 1000 {
		v.write(t, e, Write{Key: fmt.Appendf(nil, "k%04d", i), Tombstone: true})
	}
	resp, parts := rangeInParts(t, v, kv.RangeRequest{Revision: v.Current - 1}, 10)
	if len(resp.KVs) != 1 || parts > 10 {
		t.Errorf("%d keys in %d parts", len(resp.KVs), parts)
	}
}
