package mvcc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// roomy has room for everything that a test writes.
var roomy = CacheBounds{BytesMax: 1 << 20, ValueBytesMax: 64 << 10}

// TestPointCacheLearnsNothingUnsettled reads between an Apply and its commit, when the
// engine's answer is about to be outdated.
func TestPointCacheLearnsNothingUnsettled(t *testing.T) {
	e, derived := memory.New(), caching(roomy, kv.FirstRevision)
	get := func(at kv.Revision) string {
		t.Helper()
		v := View{Reader: e, Derived: derived, At: at, Current: at}
		resp, err := v.Range(kv.RangeRequest{Range: kv.PointRange([]byte("a"))})
		if err != nil {
			t.Fatal(err)
		}
		if len(resp.KVs) == 0 {
			return "nothing"
		}
		return string(resp.KVs[0].Value)
	}
	for rev := kv.Revision(2); rev < 6; rev++ {
		b := e.NewBatch()
		write := Write{Key: []byte("a"), Value: []byte(rev.String()), Create: 2, Version: 1}
		if err := Apply(b, derived, testShard, rev, []Write{write}); err != nil {
			t.Fatal(err)
		}
		before := "nothing"
		if rev > 2 {
			before = (rev - 1).String()
		}
		derived.Reset(kv.Range{}, rev-1) // so that it would have to learn
		derived.Applied(rev, nil)
		if got := get(rev - 1); got != before {
			t.Errorf("before the commit of %v: %s", rev, got)
		}
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		derived.Committed(rev)
		for range 2 { // from the engine, then from memory
			if got, want := get(rev), rev.String(); got != want {
				t.Errorf("after the commit of %v: %s", rev, got)
			}
		}
	}
}

// TestPointCacheIsBounded fills it with more than it may remember.
func TestPointCacheIsBounded(t *testing.T) {
	const bytesMax = 100 * (pointOverhead + 8)
	r := caching(CacheBounds{BytesMax: bytesMax}, kv.FirstRevision)
	for i := range 1000 {
		r.points.learn(version{key: fmt.Appendf(nil, "%08d", i)}, false, false)
		if n := r.points.len(); n > 101 {
			t.Fatalf("%d keys are remembered, 100 fit", n)
		}
		if _, _, known := r.lookup([]byte("00000000"), newest, true); !known {
			t.Fatalf("key 0, used all the time, is forgotten after %d", i)
		}
	}
	if _, _, known := r.lookup([]byte("00000001"), newest, true); known {
		t.Error("key 1, never used again, is remembered")
	}
	r.points.learn(version{key: []byte("00000000")}, true, false)
	r.points.learn(version{key: []byte("00000000")}, true, false)
	if n := r.points.len(); n > 101 {
		t.Errorf("%d keys after keeping one again", n)
	}
}

// TestPointCacheForgetsWhatGrows overwrites a value with one that is too long to cache, and
// that one with a short one.
func TestPointCacheForgetsWhatGrows(t *testing.T) {
	e := memory.New()
	r := caching(CacheBounds{BytesMax: 1 << 20, ValueBytesMax: 4}, kv.FirstRevision)
	rev := kv.FirstRevision
	for _, value := range []string{"1", "1234", "12345", "5", "123456", "1234567", ""} {
		rev++
		b := e.NewBatch()
		write := Write{Key: []byte("a"), Value: []byte(value), Create: 2, Version: 1}
		if err := Apply(b, r, testShard, rev, []Write{write}); err != nil {
			t.Fatal(err)
		}
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		r.Committed(rev)
		v := View{Reader: e, Derived: r, At: rev, Current: rev}
		for range 2 { // the first time, it may be learned
			resp, err := v.Range(kv.RangeRequest{Range: kv.PointRange([]byte("a"))})
			if err != nil {
				t.Fatal(err)
			}
			if len(resp.KVs) != 1 || string(resp.KVs[0].Value) != value {
				t.Errorf("at %v: %+v, put was %q", rev, resp.KVs, value)
			}
		}
		if _, _, known := r.lookup([]byte("a"), newest, true); known != (len(value) <= 4) {
			t.Errorf("a value of %d bytes is remembered: %v", len(value), known)
		}
	}
}

// TestPointCacheResetForgetsAll fills both generations, and replaces the state below.
func TestPointCacheResetForgetsAll(t *testing.T) {
	r := caching(CacheBounds{BytesMax: 4 * (pointOverhead + 1)}, kv.FirstRevision)
	keys := []string{"a", "b", "c", "d"}
	for _, key := range keys {
		r.points.learn(version{key: []byte(key)}, true, false)
	}
	if r.points.young.len() == 0 || r.points.old.len() == 0 {
		t.Fatalf("%d keys are young and %d old", r.points.young.len(), r.points.old.len())
	}
	r.Reset(kv.Range{}, 9)
	for _, key := range keys {
		if _, _, known := r.lookup([]byte(key), newest, true); known {
			t.Errorf("%s is remembered from before", key)
		}
	}
	if r.points.bytes != 0 || r.seesNewest(8) || !r.seesNewest(9) {
		t.Errorf("after Reset: %d bytes, through %v", r.points.bytes, r.through)
	}
}

// Two keys with the same hash displace each other, and neither gets the other's version.
func TestPointCacheTellsKeysOfOneHashApart(t *testing.T) {
	seen, rng := map[uint32][]byte{}, rand.New(rand.NewPCG(1, 1))
	var a, b []byte
	for b == nil {
		a = binary.AppendUvarint(nil, rng.Uint64())
		b, seen[hashOf(a)] = seen[hashOf(a)], a
	}
	for _, ages := range []bool{false, true} {
		r := caching(roomy, kv.FirstRevision)
		r.points.learn(version{key: a, mod: 2}, true, false)
		if ages {
			r.points.pool.makeRoom(roomy.BytesMax)
		}
		r.points.learn(version{key: b, mod: 3}, true, false)
		r.points.write(version{key: a, mod: 4})
		r.points.write(version{key: b, mod: 5})
		for key, want := range map[string]kv.Revision{string(a): 4, string(b): 5} {
			if v, _, known := r.lookup([]byte(key), newest, false); known && v.mod != want {
				t.Errorf("%q is at %v, want %v", key, v.mod, want)
			}
		}
	}
}

func BenchmarkPointCache(b *testing.B) {
	r := caching(roomy, kv.FirstRevision)
	key := []byte("a key of some length")
	r.points.learn(version{key: key}, true, false)
	b.ReportAllocs()
	for b.Loop() {
		r.lookup(key, newest, true)
	}
}

// countedReader counts the looks into an engine.
type countedReader struct {
	engine.Reader
	seeks int
}

func (r *countedReader) SeekPrefix(prefix, seek []byte) (key, value []byte, err error) {
	r.seeks++
	return r.Reader.SeekPrefix(prefix, seek)
}

// TestPutsReadNoLongValues replaces a long value again and again: it is only read for
// requests that need it.
func TestPutsReadNoLongValues(t *testing.T) {
	e := memory.New()
	r, reader := caching(roomy, kv.FirstRevision), &countedReader{Reader: e}
	rev := kv.FirstRevision
	valueAt := func(rev kv.Revision) []byte {
		return bytes.Repeat([]byte{byte(rev)}, 2*cost.LongValueBytes)
	}
	put := func(prevKV bool) kv.PutResponse {
		t.Helper()
		rev++
		request := kv.PutRequest{Key: []byte("a"), Value: valueAt(rev), PrevKV: prevKV}
		v := View{Reader: reader, Derived: r, Current: rev - 1}
		result, err := Evaluate(v, &kv.TxnRequest{Success: []kv.Op{{Put: &request}}}, rev)
		if err != nil {
			t.Fatal(err)
		}
		b := e.NewBatch()
		err = errors.Join(Apply(b, r, testShard, rev, result.Writes), b.Commit())
		if err != nil {
			t.Fatal(err)
		}
		r.Committed(rev)
		return *result.Response.Results[0].Put
	}
	for i := range 5 {
		if got := put(false); got.Version != int64(i+1) {
			t.Errorf("put %d made version %d", i+1, got.Version)
		}
	}
	if reader.seeks != 1 {
		t.Errorf("%d looks into the engine, want that of the first put", reader.seeks)
	}
	for i := range 3 {
		prev := put(true).Prev
		if prev == nil || !bytes.Equal(prev.Value, valueAt(rev-1)) {
			t.Errorf("put %d with prev_kv: %v", i, prev)
		}
	}
	if reader.seeks != 2 {
		t.Errorf("%d looks into the engine, want one more: then the value is remembered",
			reader.seeks)
	}
}

// TestLongValuesAreNotCopied reads a long value that is in memory: the answer refers to it,
// and stays as it is when the key is put again.
func TestLongValuesAreNotCopied(t *testing.T) {
	e, derived := memory.New(), caching(roomy, kv.FirstRevision)
	put := func(rev kv.Revision) {
		t.Helper()
		b := e.NewBatch()
		value := bytes.Repeat([]byte{byte(rev)}, 32<<10)
		write := Write{Key: []byte("a"), Value: value, Create: 2, Version: int64(rev - 1)}
		err := Apply(b, derived, testShard, rev, []Write{write})
		if err := errors.Join(err, b.Commit()); err != nil {
			t.Fatal(err)
		}
		derived.Committed(rev)
		clear(value) // the log's buffer may be used again
	}
	get := func(rev kv.Revision) []byte {
		t.Helper()
		v := View{Reader: e, Derived: derived, At: rev, Current: rev}
		resp, err := v.Range(kv.RangeRequest{Range: kv.PointRange([]byte("a"))})
		if err != nil || len(resp.KVs) != 1 {
			t.Fatal(resp, err)
		}
		return resp.KVs[0].Value
	}
	put(2)
	first := get(2)
	put(3)
	second := get(3)
	if !bytes.Equal(first, bytes.Repeat([]byte{2}, len(first))) ||
		!bytes.Equal(second, bytes.Repeat([]byte{3}, len(first))) {
		t.Error("an answer changed after it was given")
	}
	if again := get(3); &again[0] != &second[0] {
		t.Error("a value in memory was copied")
	}
}

// TestPointCacheIsLimited lowers the bound, as when a node gets more replicas.
func TestPointCacheIsLimited(t *testing.T) {
	e, bounds := memory.New(), roomy
	bounds.RangeBytesMax = bounds.BytesMax
	derived := caching(bounds, kv.FirstRevision)
	b := e.NewBatch()
	for i := range 100 {
		key := fmt.Appendf(nil, "%03d", i)
		write := Write{Key: key, Value: make([]byte, 100), Create: 2, Version: 1}
		if err := Apply(b, derived, testShard, 2, []Write{write}); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	derived.Committed(2)
	list := func() {
		t.Helper()
		v := View{Reader: e, Derived: derived, At: 2, Current: 2}
		if resp, err := v.Range(kv.RangeRequest{}); err != nil || len(resp.KVs) != 100 {
			t.Fatal(len(resp.KVs), err)
		}
	}
	list()
	if n := derived.ranges.keys.Len(); n != 100 {
		t.Errorf("%d keys are in memory", n)
	}
	derived.points.pool.Limit(10 * rangeOverhead)
	list()
	if derived.ranges.bytes == 0 || derived.ranges.bytes > 10*rangeOverhead {
		t.Errorf("what was listed takes %d bytes", derived.ranges.bytes)
	}
}

// Values that nobody reads make way for the revisions of more keys, which is all that puts need.
// They stay in the cache of ranges.
func TestUnreadValuesMakeRoom(t *testing.T) {
	for _, c := range []struct {
		keys               int
		listed, keepsValue bool
	}{{keys: 100}, {keys: 1000}, {keys: 1000, listed: true, keepsValue: true}} {
		e, value := memory.New(), make([]byte, 4000)
		bounds := CacheBounds{BytesMax: 1 << 20, ValueBytesMax: 1 << 20, RangeBytesMax: 64 << 20}
		reader := &countedReader{Reader: e}
		v := View{Reader: reader, Derived: caching(bounds, 1), Current: 1}
		for pass := range 6 {
			if c.listed && pass == 2 {
				keysRead(t, v, valueCounter{e, new(int)}, kv.RangeRequest{})
			}
			reader.seeks = 0
			for i := range c.keys {
				put := kv.Op{Put: &kv.PutRequest{Key: fmt.Appendf(nil, "%04d", i), Value: value}}
				result, err := Evaluate(v, &kv.TxnRequest{Success: []kv.Op{put}}, v.Current+1)
				if err != nil {
					t.Fatal(err)
				}
				v.write(t, e, result.Writes...)
			}
			if pass > 1 && reader.seeks > 0 {
				t.Errorf("%+v: pass %d looks up %d keys", c, pass, reader.seeks)
			}
		}
		for i := range c.keys {
			one := kv.RangeRequest{Range: kv.PointRange(fmt.Appendf(nil, "%04d", i))}
			if got, err := v.Range(one); err != nil || !bytes.Equal(got.KVs[0].Value, value) {
				t.Fatalf("%+v: key %d is wrong: %v", c, i, err)
			}
		}
		if (reader.seeks == 0) != c.keepsValue {
			t.Errorf("%+v: gets look up %d keys", c, reader.seeks)
		}
	}
}

// A key that is read keeps its short values, however often it is put in between.
func TestValuesOfReadKeysStay(t *testing.T) {
	r, w := caching(roomy, 2), Write{Key: []byte("a"), Value: make([]byte, 4000)}
	r.points.learn(version{key: []byte("cold")}, false, false)
	r.points.pool.makeRoom(roomy.BytesMax)
	r.points.learn(inFlight(&w, 2), true, true)
	r.Applied(3, []Write{w})
	r.Applied(4, []Write{w})
	if v, _, known := r.lookup(w.Key, newest, true); !known || v.mod != 4 {
		t.Errorf("the cache has revision %v with its value: %v", v.mod, known)
	}
}

func TestListedKeysLeaveThePointCache(t *testing.T) {
	const keys = 100
	e := created(t, keys, 2)
	(&View{Current: 2}).write(t, e, Write{
		Key: []byte("k0050"), Value: make([]byte, cost.LongValueBytes+1), Create: 2, Version: 2,
	})
	r, bounds := lookupCounter{e, new(int)}, roomy
	bounds.RangeBytesMax = 1 << 20
	v := View{Reader: r, Derived: caching(bounds, 3), Current: 3}
	read := func(keys kv.Range) {
		t.Helper()
		if _, err := v.Range(kv.RangeRequest{Range: keys}); err != nil {
			t.Fatal(err)
		}
	}
	getAll := func() {
		for i := range keys {
			read(kv.PointRange(fmt.Appendf(nil, "k%04d", i)))
		}
	}
	getAll()
	read(kv.PrefixRange([]byte("k005")))
	if n := v.Derived.CachedKeys(); n != keys-9 {
		t.Errorf("%d keys are left after a list of nine short values and a long one", n)
	}
	read(kv.Range{})
	if points := &v.Derived.points; len(points.young.entries) > 0 || points.pool.youngBytes > 0 {
		t.Errorf("%d entries are left after a list of all", len(points.young.entries))
	}
	*r.lookups = 0
	if getAll(); *r.lookups > 1 {
		t.Errorf("gets of listed keys took %d lookups", *r.lookups)
	}
}
