package mvcc

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// TestReadingInParts: a range read in parts equals the range read at once, whatever the
// parts.
func TestReadingInParts(t *testing.T) {
	e := memory.New()
	b := e.NewBatch()
	for i := range kv.Revision(10) {
		key := fmt.Appendf(nil, "k%d", i)
		if i == 1 {
			key = []byte("k0\x00")
		}
		w := Write{Key: key, Value: []byte("v"), Create: i + 2, Version: 1}
		if err := Apply(b, nil, 1, i+2, []Write{w}); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	v := View{Reader: e, At: 10, Current: 10}
	counted := v
	counted.Derived = counting(rangestat.New(rangestat.Bounds{BlockKeys: 2}, kv.Range{}, 10))
	if n, err := counted.Derived.Count(e, 100); n < 10 || err != nil {
		t.Fatal(n, err)
	}
	all := kv.Range{Start: []byte("k"), End: []byte("l")}
	for _, req := range []kv.RangeRequest{
		{Range: all},
		{Range: all, Reverse: true},
		{Range: all, CountOnly: true},
		{Range: all, Limit: 4},
		{Range: all, Limit: 4, WantCount: true, Reverse: true},
		{Range: all, Limit: 9},
		{Range: all, BytesMax: 7},
		{Range: all, Revision: 5},
		{Range: kv.PointRange([]byte("k3"))},
		// The rest of these before or after a key looks like a range of one key.
		{Range: kv.Range{Start: []byte("k0")}, Reverse: true},
		{Range: kv.Range{Start: []byte("k1"), End: []byte("k9\x00\x00")}},
		{Range: kv.Range{Start: []byte("k1"), End: []byte("k9\x00\x00")}, CountOnly: true},
		{Range: kv.Range{Start: []byte("x"), End: []byte("x")}},
	} {
		want, err := v.Range(req)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 22 {
			keysMax, v := 1+i/2, v
			if i%2 == 1 {
				v = counted
			}
			got, parts := rangeInParts(t, v, req, keysMax)
			if !reflect.DeepEqual(got, want) || parts > 10/keysMax+1 {
				t.Errorf("%+v in parts of %d, %d of them: %+v, not %+v",
					req, keysMax, parts, got, want)
			}
		}
	}
}

// TestReadingPassesDeleted: after one read has come through many deleted keys, the next ones
// do not look at them, also where some were created since.
func TestReadingPassesDeleted(t *testing.T) {
	t.Run("engine", func(t *testing.T) { testReadingPassesDeleted(t, counting(nil)) })
	t.Run("memory", func(t *testing.T) {
		bounds := roomy
		bounds.RangeBytesMax = 64 << 20 // so that all keys are in one range
		testReadingPassesDeleted(t, caching(bounds, kv.FirstRevision))
	})
}

func testReadingPassesDeleted(t *testing.T, derived *Derived) {
	const keys = 1000
	e := memory.New()
	counts := rangestat.New(rangestat.Bounds{BlockKeys: 8, GapKeys: 100, ChangesMax: 10_000},
		kv.Range{}, kv.FirstRevision)
	derived.counts = counts
	rev := kv.Revision(kv.FirstRevision)
	write := func(i int, w Write) {
		rev++
		w.Key = fmt.Appendf(nil, "k%04d", i)
		b := e.NewBatch()
		if err := Apply(b, derived, 1, rev, []Write{w}); err != nil {
			t.Fatal(err)
		}
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		derived.Committed(rev)
	}
	put := func(i int) { write(i, Write{Value: []byte("v"), Create: rev + 1, Version: 1}) }
	// steps returns the number of parts of a read, and its result.
	steps := func(at kv.Revision, req kv.RangeRequest) (parts int, found string) {
		v := View{Reader: e, Derived: derived, At: at, Current: rev}
		resp, parts := rangeInParts(t, v, req, 10)
		for _, found := range resp.KVs {
			return parts, string(found.Key)
		}
		return parts, ""
	}
	for i := range keys {
		put(i)
	}
	full := rev
	steps(rev, kv.RangeRequest{})
	for i := range keys - 1 {
		write(i, Write{Tombstone: true})
	}
	first := kv.RangeRequest{Range: kv.Range{Start: []byte("k")}, Limit: 1}
	last := first
	last.Reverse, last.End = true, []byte("k0999")
	want := func(name string, req kv.RangeRequest, at kv.Revision, partsMax int, key string) {
		t.Helper()
		if parts, found := steps(at, req); parts > partsMax || found != key {
			t.Errorf("%s: %q in %d parts, want %q in %d", name, found, parts, key, partsMax)
		}
	}
	if derived.ranges != nil {
		want("the present, from the cache", first, rev, 1, "k0999")
	}
	if parts, _ := steps(rev-1, first); parts < keys/20 {
		t.Errorf("the first read took %d parts: this test shows nothing", parts)
	}
	want("the same again", first, rev-1, 2, "k0998")
	want("the second read", first, rev, 2, "k0999")
	want("the last one before", last, rev, 2, "")
	want("before the deletes", first, full, 2, "k0000")
	put(500)
	want("a key that was created again", first, rev, 2, "k0500")
	want("the same from behind", last, rev, 2, "k0500")
	want("before it was", first, rev-1, 2, "k0999")
}

// rangeInParts reads a range, keysMax keys at a time.
func rangeInParts(
	t testing.TB, v View, req kv.RangeRequest, keysMax int,
) (resp kv.RangeResponse, parts int) {
	t.Helper()
	if v.Progress == nil {
		v.Progress = &Progress{}
	}
	err := ErrUnfinished
	for ; errors.Is(err, ErrUnfinished); parts++ {
		v.Progress.NextPart(keysMax)
		resp, err = v.Range(req)
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp, parts
}

// created returns an engine with keys k0000 and up, which one revision has created.
func created(t *testing.T, keys int, rev kv.Revision) engine.Engine {
	e := memory.New()
	b := e.NewBatch()
	var writes []Write
	for i := range keys {
		writes = append(writes, Write{
			Key: fmt.Appendf(nil, "k%04d", i), Value: []byte("v"), Create: rev, Version: 1,
		})
	}
	if err := errors.Join(Apply(b, nil, 1, rev, writes), b.Commit()); err != nil {
		t.Fatal(err)
	}
	return e
}

// Keys that were created after the revision take as long to pass as others.
func TestLaterKeysArePassedInParts(t *testing.T) {
	v := View{Reader: created(t, 100, 5), At: 4, Current: 5}
	for _, reverse := range []bool{false, true} {
		resp, parts := rangeInParts(t, v, kv.RangeRequest{Limit: 1, Reverse: reverse}, 10)
		if len(resp.KVs) != 0 || parts < 10 {
			t.Errorf("reverse %v: %+v in %d parts", reverse, resp, parts)
		}
	}
}

// A split or a merge replaces the counts of a shard, and the old ones miss later writes.
func TestCountsAreReplacedBetweenParts(t *testing.T) {
	e, bounds := created(t, 100, 2), rangestat.Bounds{BlockKeys: 8, ChangesMax: 100}
	v := View{
		Reader: e, At: 2, Current: 2, Derived: counting(rangestat.New(bounds, kv.Range{}, 2)),
		Progress: &Progress{},
	}
	req := kv.RangeRequest{CountOnly: true}
	v.Progress.NextPart(10)
	if _, err := v.Range(req); !errors.Is(err, ErrUnfinished) {
		t.Fatal(err)
	}
	v.Derived = counting(rangestat.New(bounds, kv.Range{}, 2))
	b, writes := e.NewBatch(), []Write{{Key: []byte("k0090x"), Create: 3, Version: 1}}
	if err := errors.Join(Apply(b, v.Derived, 1, 3, writes), b.Commit()); err != nil {
		t.Fatal(err)
	}
	v.Derived.Committed(3)
	if resp, _ := rangeInParts(t, v, req, 10); resp.Count != 100 {
		t.Errorf("%d keys, want 100", resp.Count)
	}
}
