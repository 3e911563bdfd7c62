package mvcc

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
	"github.com/miruvor/miruvor/internal/storage/engine/pebble"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestMiddle finds the key that halves the bytes, and none where one key has most of them.
func TestMiddle(t *testing.T) {
	for _, c := range []struct {
		sizes []int
		want  string
	}{
		{[]int{100, 100, 100, 100}, "2"},
		{[]int{300, 100, 100, 100}, "1"},
		{[]int{100, 100, 100, 300}, "3"},
		{[]int{400, 100, 100, 400, 500}, "3"},
		{[]int{100, 2000, 100}, ""},
		{[]int{100, 100, 2000}, ""},
		{[]int{2000, 100, 100}, ""},
		{[]int{100}, ""},
		{nil, ""},
	} {
		e := memory.New()
		b := e.NewBatch()
		for i, size := range c.sizes {
			key := fmt.Append(nil, i)
			if err := b.Set(keyspace.VersionKey(nil, key, 5), make([]byte, size)); err != nil {
				t.Fatal(err)
			}
		}
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		if got, err := Middle(e, kv.Range{}); err != nil || string(got) != c.want {
			t.Errorf("%v: %q, %v, want %q", c.sizes, got, err, c.want)
		}
	}
}

// TestMiddleIsBestOfAllKeys compares with a try of each key. Keys are prefixes of each other,
// and have the lowest and the highest bytes.
func TestMiddleIsBestOfAllKeys(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	randomKey := func() []byte {
		key := make([]byte, 1+rng.IntN(4))
		for i := range key {
			key[i] = []byte{0, 1, 2, 'a', 254, 255}[rng.IntN(6)]
		}
		return key
	}
	for range 2000 {
		e, sizes := memory.New(), map[string]int{}
		for range rng.IntN(30) {
			sizes[string(randomKey())] = 1 << rng.IntN(14)
		}
		for key, size := range sizes {
			putVersions(t, e, []byte(key), 1+size%3, make([]byte, size))
		}
		keys := []kv.Range{{}, {Start: randomKey()}, {End: randomKey()}}[rng.IntN(3)]
		total, _ := Bytes(e, keys)
		smaller := func(at []byte) int64 {
			part, _ := Bytes(e, kv.Range{Start: keys.Start, End: at})
			return min(part, total-part)
		}
		var want int64
		for key := range sizes {
			if part := smaller([]byte(key)); keys.Contains([]byte(key)) && part >= total/4 {
				want = max(want, part)
			}
		}
		got, err := Middle(e, keys)
		if err != nil || (got == nil) != (want == 0) || got != nil && smaller(got) != want {
			t.Fatalf("%q in %v: %q, %v, want a part of %d bytes",
				slices.Sorted(maps.Keys(sizes)), keys, got, err, want)
		}
	}
}

// TestMiddleOfLongValues: Pebble has them apart from their keys, and estimates by whole tables.
func TestMiddleOfLongValues(t *testing.T) {
	suite.SkipIfQuick(t)
	e, err := pebble.Open("", pebble.Options{FS: vfs.NewMem(), CacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	for i := range 100_000 {
		putVersions(t, e, fmt.Appendf(nil, "%06d", i), 1, nil)
	}
	value := make([]byte, 256<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	for i := range 8 {
		putVersions(t, e, fmt.Appendf(nil, "070000/%d", i), 32, value)
	}
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	if got, err := Middle(e, kv.Range{}); string(got) < "070000/2" || string(got) > "070000/6" {
		t.Errorf("%q, %v", got, err)
	}
}

// TestSizesWithinOneBlock: all keys are in one block of Pebble, whose estimate of any part of it is
// that of the whole.
func TestSizesWithinOneBlock(t *testing.T) {
	e, err := pebble.Open("", pebble.Options{FS: vfs.NewMem(), CacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	value := make([]byte, 200_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	for i := range 40 {
		putVersions(t, e, fmt.Appendf(nil, "%02d", i), 1, value)
	}
	if err := e.Flush(); err != nil {
		t.Fatal(err)
	}
	if got, err := Middle(e, kv.Range{}); string(got) != "20" {
		t.Errorf("the middle is %q, %v", got, err)
	}
	for end, want := range map[string]int64{"10/": 0, "11/": 1, "15/": 5} {
		got, err := Bytes(e, kv.Range{Start: []byte("10."), End: []byte(end)})
		if got/int64(len(value)) != want || err != nil {
			t.Errorf("%d values take %d bytes, %v", want, got, err)
		}
	}
}

func putVersions(t *testing.T, e engine.Engine, key []byte, versions int, value []byte) {
	b := e.NewBatch()
	for rev := range kv.Revision(versions) {
		if err := b.Set(keyspace.VersionKey(nil, key, rev+2), value); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
}

// TestSizesOfUnlikeNeighbors: one table has short and long values, old versions, and zeros.
func TestSizesOfUnlikeNeighbors(t *testing.T) {
	e, err := pebble.Open("", pebble.Options{FS: vfs.NewMem(), CacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	shards := map[string]struct{ keys, versions, size int }{
		"a": {1500, 1, 300}, "b": {100, 1, 30_000}, "c": {10, 1, 500}, "d": {10, 200, 500},
		"e": {1000, 1, 2000},
	}
	random, b := rand.NewChaCha8([32]byte{}), e.NewBatch()
	for name, s := range shards {
		for i := range s.keys * s.versions {
			key, value := fmt.Appendf(nil, "%s%d", name, i%s.keys), make([]byte, s.size)
			_, _ = random.Read(value)
			err = errors.Join(err, b.Set(keyspace.VersionKey(nil, key, kv.Revision(i+2)), value))
		}
	}
	for i := range 20_000 { // a small flush would write no value blocks
		err = errors.Join(err, b.Set(keyspace.VersionKey(nil, fmt.Append(nil, "g", i), 2), nil))
	}
	for rev := range kv.Revision(2000) { // old versions that compress well
		key := keyspace.VersionKey(nil, []byte("f0"), rev+2)
		err = errors.Join(err, b.Set(key, make([]byte, 500)))
	}
	err = errors.Join(err, b.Set(keyspace.VersionKey(nil, []byte("f"), 2), make([]byte, 3<<20)))
	if err := errors.Join(err, b.Commit(), e.Flush()); err != nil {
		t.Fatal(err)
	}
	for name, s := range shards {
		got, err := Bytes(e, kv.PrefixRange([]byte(name)))
		if want := int64(s.keys * s.versions * s.size); max(got-want, want-got) > want/10 {
			t.Errorf("%s takes %d bytes, want %d: %v", name, got, want, err)
		}
	}
}

func TestMiddleOfLongKeysIsShort(t *testing.T) {
	e := memory.New()
	for _, letter := range []byte("ab") {
		putVersions(t, e, append([]byte{letter}, make([]byte, kv.ShortKeyBytes)...), 1, nil)
	}
	if at, err := Middle(e, kv.Range{}); err != nil || len(at) != kv.ShortKeyBytes || at[0] != 'b' {
		t.Errorf("%.10q with %d bytes, %v", at, len(at), err)
	}
}
